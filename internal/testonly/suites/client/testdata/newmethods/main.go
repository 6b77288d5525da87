// Command newmethods prints the results of the method Added, which TestPgxWithNewMethods adds to
// pgx's interfaces. Its argument is a data source name.
package main

import (
	"context"
	"fmt"
	"log"
	"os"

	"github.com/jackc/pgx/v5"

	"github.com/anywriter/anywriter/cluster"
	_ "github.com/anywriter/anywriter/driver"
)

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func main() {
	ctx := context.Background()
	pool, err := cluster.New(ctx, os.Args[1])
	check(err)
	tx, err := pool.Begin(ctx)
	check(err)
	fmt.Println("Tx:", tx.Added())
	savepoint, err := tx.Begin(ctx)
	check(err)
	fmt.Println("savepoint:", savepoint.Added())
	check(savepoint.Commit(ctx))

	rows, err := tx.Query(ctx, "select 1")
	check(err)
	fmt.Println("Rows:", rows.Added())
	_, err = pgx.CollectOneRow(rows, pgx.RowTo[int])
	check(err)
	rows, _ = savepoint.Query(ctx, "select")
	fmt.Println("failed Rows:", rows.Added())

	row := tx.QueryRow(ctx, "select")
	fmt.Println("Row:", row.Added())
	check(row.Scan())
	fmt.Println("failed Row:", savepoint.QueryRow(ctx, "select").Added())

	var batch pgx.Batch
	batch.Queue("select")
	results := tx.SendBatch(ctx, &batch)
	fmt.Println("BatchResults:", results.Added())
	check(results.Close())
	fmt.Println("Commit:", tx.Commit(ctx))
}
