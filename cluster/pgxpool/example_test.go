package pgxpool_test

import (
	"context"
	"log"

	"github.com/jackc/pgx/v5"

	"github.com/anywriter/anywriter/cluster/pgxpool"
)

// RunTx takes the place of pgx.BeginFunc, and retries the transaction.
func Example() {
	ctx := context.Background()
	pool, err := pgxpool.New(ctx, "postgres://app:secret@n1,n2,n3/bank")
	if err != nil {
		log.Fatal(err)
	}
	defer pool.Close()

	err = pool.RunTx(ctx, nil, func(ctx context.Context, tx pgx.Tx) error {
		_, err := tx.Exec(ctx, "update accounts set balance = balance - $1 where id = $2", 30, 1)
		return err
	})
	if err != nil {
		log.Print(err)
	}
}
