package driver_test

import (
	"context"
	"database/sql"
	"errors"
	"log"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib"

	"github.com/anywriter/anywriter/driver"
)

// Examples for pages of the documentation. They name servers that don't exist, so they
// are compiled and not run.

// Open a cluster and write to it.
func Example_open() {
	ctx := context.Background()

	db, err := sql.Open("anywriter", "postgres://app:secret@n1:5432,n2:5432,n3:5432/bank")
	if err != nil {
		log.Fatal(err)
	}
	defer db.Close()
	if _, err := db.ExecContext(ctx, "insert into events (id, what) values ($1, $2)", 1, "opened"); err != nil {
		log.Fatal(err)
	}
}

// The nodes of an open DB are replaced while it is used.
func Example_setNodes() {
	ctx := context.Background()
	db, err := sql.Open("anywriter", "postgres://app:secret@n1:5432,n2:5432,n3:5432/bank")
	if err != nil {
		log.Fatal(err)
	}

	c, err := driver.FromDB(db)
	if err != nil {
		log.Fatal(err)
	}
	next, err := driver.ParseConfig("postgres://app:secret@n2:5432,n3:5432,n4:5432/bank")
	if err != nil {
		log.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	err = c.SetNodes(ctx, next)
	if err != nil {
		log.Fatal(err)
	}
}

// Transactions that change the same row run one after the other.
func Example_hotKey() {
	ctx, amount := context.Background(), 10
	db, err := sql.Open("anywriter", "postgres://app:secret@n1:5432,n2:5432,n3:5432/bank")
	if err != nil {
		log.Fatal(err)
	}

	err = driver.RunTx(ctx, db, &driver.TxOptions{Key: "account/42"}, func(ctx context.Context, tx *sql.Tx) error {
		var balance int
		if err := tx.QueryRowContext(ctx, "select balance from accounts where id = 42").Scan(&balance); err != nil {
			return err
		}
		_, err := tx.ExecContext(driver.WithCommit(ctx), "update accounts set balance = $1 where id = 42", balance-amount)
		return err
	})
	if err != nil {
		log.Fatal(err)
	}
}

// A transaction that the application may refuse.
func Example_withdraw() {
	ctx, from, amount := context.Background(), 1, 10
	errInsufficientFunds := errors.New("insufficient funds")
	db, err := sql.Open("anywriter", "postgres://app:secret@n1:5432,n2:5432,n3:5432/bank")
	if err != nil {
		log.Fatal(err)
	}

	err = driver.RunTx(ctx, db, &driver.TxOptions{
		TxOptions:      sql.TxOptions{Isolation: sql.LevelSerializable},
		AttemptTimeout: 2 * time.Second,
	}, func(ctx context.Context, tx *sql.Tx) error {
		var balance int
		if err := tx.QueryRowContext(ctx, "select balance from accounts where id = $1", from).Scan(&balance); err != nil {
			return err
		}
		if balance < amount {
			return errInsufficientFunds // rolls back; RunTx returns it as it is
		}
		_, err := tx.ExecContext(ctx, "update accounts set balance = $1 where id = $2", balance-amount, from)
		return err
	})
	if err != nil {
		log.Fatal(err)
	}
}

// From pgx's stdlib to this driver.
func Example_fromPgx() {
	db, err := sql.Open("pgx", "postgres://app@n1:5432/bank")              // before
	db, err = sql.Open("anywriter", "postgres://app@n1:5432,n2:5432/bank") // after
	if err != nil {
		log.Fatal(err)
	}
	defer db.Close()
}

// The server connections follow the settings of the DB.
func Example_poolSizes() {
	db, err := sql.Open("anywriter", "postgres://app:secret@n1,n2,n3/bank")
	if err != nil {
		log.Fatal(err)
	}
	defer db.Close()
	db.SetMaxOpenConns(50)
	db.SetMaxIdleConns(10)
	db.SetConnMaxLifetime(5 * time.Minute)
}

// Behind a pooler in transaction mode a setting belongs to the transaction that needs it.
func Example_pooler() {
	ctx := context.Background()

	db, err := sql.Open("anywriter", "postgres://app:secret@bouncer1:6432,bouncer2:6432/bank")
	if err != nil {
		log.Fatal(err)
	}
	err = driver.RunTx(ctx, db, nil, func(ctx context.Context, tx *sql.Tx) error {
		if _, err := tx.ExecContext(ctx, "set local statement_timeout = '5s'"); err != nil {
			return err
		}
		_, err := tx.ExecContext(ctx, "delete from events where created < now() - interval '1 year'")
		return err
	})
	if err != nil {
		log.Fatal(err)
	}
}
