package driver_test

import (
	"context"
	"database/sql"
	"fmt"
	"log"
	"os"
	"time"

	"github.com/anywriter/anywriter/driver"
)

const (
	selectBalance = "select balance from accounts where id = 1"
	deposit       = "update accounts set balance = balance + $1 where id = 1"
)

func main() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()

	dsn := os.Getenv("ANYWRITER_DSN")
	db, err := sql.Open("anywriter", dsn)
	if err != nil {
		log.Fatal(err)
	}
	defer db.Close()

	err = run(ctx, db)
	if err != nil {
		fmt.Println("error:", err)
	}
	fmt.Println("outcome:", driver.OutcomeOf(err))

	var balance int
	if err := db.QueryRowContext(ctx, selectBalance).Scan(&balance); err != nil {
		log.Fatal(err)
	}
	fmt.Println("balance:", balance)
}

// run is the function that the reader replaces in each step. The page calls each of the
// following functions run.
var run func(ctx context.Context, db *sql.DB) error

func runStatement(ctx context.Context, db *sql.DB) error {
	_, err := db.ExecContext(ctx, deposit, 10)
	return err
}

func runKill(ctx context.Context, db *sql.DB) error {
	attempt := 0
	return driver.RunTx(ctx, db, nil, func(ctx context.Context, tx *sql.Tx) error {
		attempt++
		fmt.Println("attempt", attempt)
		if _, err := tx.ExecContext(ctx, deposit, 5); err != nil {
			return err
		}
		if attempt == 1 {
			var node int
			if err := tx.QueryRowContext(ctx, "show simnode.node_id").Scan(&node); err != nil {
				return err
			}
			if _, err := tx.ExecContext(ctx, "select simnode.kill($1)", node); err != nil {
				return err
			}
		}
		_, err := tx.ExecContext(ctx, deposit, 5)
		return err
	})
}

func runConflict(ctx context.Context, db *sql.DB) error {
	opts := &driver.TxOptions{Isolation: sql.LevelRepeatableRead}
	attempt := 0
	return driver.RunTx(ctx, db, opts, func(ctx context.Context, tx *sql.Tx) error {
		attempt++
		var balance int
		if err := tx.QueryRowContext(ctx, selectBalance).Scan(&balance); err != nil {
			return err
		}
		fmt.Println("attempt", attempt, "reads", balance)
		if attempt == 1 {
			// Another client deposits 500, outside this transaction.
			if _, err := db.ExecContext(ctx, deposit, 500); err != nil {
				return err
			}
		}
		_, err := tx.ExecContext(ctx, "update accounts set balance = $1 where id = 1", balance+10)
		return err
	})
}

func runLostCommit(ctx context.Context, db *sql.DB) error {
	if _, err := db.ExecContext(ctx, "select simnode.lose_commit_reply(committed => true)"); err != nil {
		return err
	}
	attempt := 0
	return driver.RunTx(ctx, db, nil, func(ctx context.Context, tx *sql.Tx) error {
		attempt++
		fmt.Println("attempt", attempt)
		_, err := tx.ExecContext(ctx, deposit, 10)
		return err
	})
}

func runLostBeforeCommit(ctx context.Context, db *sql.DB) error {
	if _, err := db.ExecContext(ctx, "select simnode.lose_commit_reply(committed => false)"); err != nil {
		return err
	}
	attempt := 0
	return driver.RunTx(ctx, db, nil, func(ctx context.Context, tx *sql.Tx) error {
		attempt++
		fmt.Println("attempt", attempt)
		_, err := tx.ExecContext(ctx, deposit, 10)
		return err
	})
}

// withFence holds the line that the reader adds to main.
func withFence(dsn string) string {
	dsn += "&commit_fence=xid"
	return dsn
}
