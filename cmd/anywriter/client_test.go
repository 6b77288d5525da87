package main

import (
	"bytes"
	"context"
	"fmt"
	"os"

	"github.com/jackc/pgx/v5/pgconn"
)

// client runs statements on DATABASE_URL and prints their rows, as psql -At does.
func client(statements []string) (status int) {
	ctx := context.Background()
	conn, err := pgconn.Connect(ctx, os.Getenv("DATABASE_URL"))
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 2
	}
	defer conn.Close(ctx)
	for _, sql := range statements {
		results, err := conn.Exec(ctx, sql).ReadAll()
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
			return 3
		}
		for _, row := range results[0].Rows {
			fmt.Printf("%s\n", bytes.Join(row, []byte("|")))
		}
	}
	return 0
}
