// Command nethttp is a service whose endpoints each charge account 1.
package main

import (
	"context"
	"database/sql"
	"fmt"
	"log"
	"net/http"
	"os"
	"sync"

	_ "github.com/jackc/pgx/v5/stdlib"
)

const (
	amount = 10
	debit  = "update accounts set balance = balance - $1 where id = 1"
)

type querier interface {
	ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error)
	QueryRowContext(ctx context.Context, query string, args ...any) *sql.Row
}

func readThenWrite(ctx context.Context, db querier, lock string) error {
	var balance int
	if err := db.QueryRowContext(ctx, "select balance from accounts where id = 1 "+lock).Scan(&balance); err != nil {
		return err
	}
	_, err := db.ExecContext(ctx, "update accounts set balance = $1 where id = 1", balance-amount)
	return err
}

func main() {
	db, err := sql.Open("pgx", os.Getenv("DATABASE_URL"))
	if err != nil {
		log.Fatal(err)
	}
	var mu sync.Mutex
	for name, charge := range map[string]func(ctx context.Context, key string) error{
		// Correct.
		"atomic": func(ctx context.Context, _ string) error {
			_, err := db.ExecContext(ctx, debit, amount)
			return err
		},
		"transaction": func(ctx context.Context, _ string) error {
			tx, err := db.BeginTx(ctx, nil)
			if err != nil {
				return err
			}
			defer tx.Rollback()
			if err := readThenWrite(ctx, tx, "for update"); err != nil {
				return err
			}
			if _, err := tx.ExecContext(ctx, "insert into charges (amount) values ($1)", amount); err != nil {
				return err
			}
			return tx.Commit()
		},
		"mutex": func(ctx context.Context, _ string) error {
			mu.Lock()
			defer mu.Unlock()
			return readThenWrite(ctx, db, "")
		},
		"keyed": func(ctx context.Context, key string) error {
			_, err := db.ExecContext(ctx, `
				with new as (insert into charges (key, amount) values ($2, $1) on conflict do nothing returning key)
				`+debit+" and exists (select from new)", amount, key)
			return err
		},

		// Buggy.
		"racy": func(ctx context.Context, _ string) error { return readThenWrite(ctx, db, "") },
		"retrying": func(ctx context.Context, _ string) error {
			_, err := db.ExecContext(ctx, debit, amount)
			if err != nil {
				_, err = db.ExecContext(ctx, debit, amount)
			}
			return err
		},
		"fatal": func(ctx context.Context, _ string) error {
			if _, err := db.ExecContext(ctx, debit, amount); err != nil {
				log.Fatal(err)
			}
			return nil
		},
	} {
		http.HandleFunc("POST /"+name, func(w http.ResponseWriter, r *http.Request) {
			if err := charge(r.Context(), r.FormValue("key")); err != nil {
				http.Error(w, err.Error(), http.StatusInternalServerError)
				return
			}
			fmt.Fprintln(w, `{"charged":true}`)
		})
	}
	log.Fatal(http.ListenAndServe("127.0.0.1:"+os.Getenv("PORT"), nil))
}
