// Command charge has a lost update. It puts its argument into its SQL, its parameters, a row and
// its output, for the tests of the pages in internal/testonly/browser.
package main

import (
	"context"
	"fmt"
	"log"
	"os"

	"github.com/jackc/pgx/v5"
)

func main() {
	ctx, text := context.Background(), os.Args[1]
	conn, err := pgx.Connect(ctx, os.Getenv("DATABASE_URL"))
	if err != nil {
		log.Fatal(err)
	}
	defer conn.Close(ctx)
	var n int
	if err := conn.QueryRow(ctx, `select n from "<b>a" where id = 1 and note <> $$`+text+`!$$`).Scan(&n); err != nil {
		log.Fatal(err)
	}
	if _, err := conn.Exec(ctx, `update "<b>a" set n = $1, note = $2 where id = 1`, n-10, text); err != nil {
		log.Fatal(err)
	}
	fmt.Println(n-10, text)
}
