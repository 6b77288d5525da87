package collection_test

import (
	"context"
	"database/sql"
	"errors"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/anywriter/anywriter/simnode/simtest"
)

// stdlibDB opens database/sql on pgx's driver for as long as ctx lasts.
func stdlibDB(ctx context.Context, c *simtest.Copy) *sql.DB {
	config, err := pgx.ParseConfig(c.DSN())
	if err != nil {
		panic(err)
	}
	db := stdlib.OpenDB(*config)
	context.AfterFunc(ctx, func() { _ = db.Close() })
	return db
}

// onConn runs fn on a pgx.Conn of its own.
func onConn(ctx context.Context, c *simtest.Copy, fn func(conn *pgx.Conn) error) error {
	conn, err := pgx.Connect(ctx, c.DSN())
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	return fn(conn)
}

// inTx runs fn in one transaction of database/sql.
func inTx(ctx context.Context, db *sql.DB, fn func(tx *sql.Tx) error) error {
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer tx.Rollback()
	if err := fn(tx); err != nil {
		return err
	}
	return tx.Commit()
}

// retryIf calls fn up to three times, while again accepts its error.
func retryIf(again func(error) bool, fn func() error) (err error) {
	for range 3 {
		if err = fn(); err == nil || !again(err) {
			break
		}
	}
	return err
}

// retryTx runs fn in a transaction of the copy's pgx pool, and again after a conflict.
func retryTx(ctx context.Context, c *simtest.Copy, fn func(tx pgx.Tx) error) error {
	return retryIf(conflict, func() error { return pgx.BeginFunc(ctx, c.Pool(), fn) })
}

func anyError(error) bool { return true }

func conflict(err error) bool { return hasCode(err, "40001") }

func hasCode(err error, code string) bool {
	failure, ok := errors.AsType[*pgconn.PgError](err)
	return ok && failure.Code == code
}

// execer is a pgx connection, pool or transaction.
type execer interface {
	Exec(ctx context.Context, sql string, args ...any) (pgconn.CommandTag, error)
}

func exec(ctx context.Context, on execer, sql string, args ...any) error {
	_, err := on.Exec(ctx, sql, args...)
	return err
}

// execAll runs statements up to the first error.
func execAll(ctx context.Context, on execer, statements ...string) error {
	for _, sql := range statements {
		if err := exec(ctx, on, sql); err != nil {
			return err
		}
	}
	return nil
}

// Statements that many programs share.
const (
	debit      = "update accounts set balance = balance - 10 where id = 1"
	credit     = "update accounts set balance = balance + 10 where id = 2"
	getBalance = "select balance from accounts where id = 1"
	setBalance = "update accounts set balance = $1 where id = 1"
	balances   = "select balance from accounts order by id"
	addOrder   = "insert into orders (item) values ('tea') returning id"
	addLine    = "insert into lines values ($1, 'tea')"
	addNote    = "insert into events (note) values ($1)"
)
