package driver

import (
	"context"
	"database/sql"
	"errors"
	"time"

	"github.com/jackc/pgx/v5"
)

// askTimeout bounds how long FromDB and Explain, which have no context, wait for a
// handle: it is free as soon as any statement of the DB ends.
const askTimeout = 5 * time.Second

type questionKey struct{}

// question is a function that a context carries to a handle, which calls it.
type question func(*conn)

// ask calls f with a handle of a *sql.DB or *sql.Conn, which no other goroutine uses
// meanwhile. It also works behind wrappers: the context of a Ping carries f to the
// handle, or that of a BeginTx if the wrapper doesn't forward Ping. Neither reaches a
// server.
func ask(ctx context.Context, db Beginner, f question) error {
	if direct, err := askDirectly(db, f); direct || err != nil {
		return err
	}
	answered := false
	ctx = context.WithValue(ctx, questionKey{}, question(func(c *conn) {
		answered = true
		f(c)
	}))
	if db, ok := db.(interface{ PingContext(context.Context) error }); ok {
		if err := db.PingContext(ctx); answered || err != nil {
			return err
		}
	}
	tx, err := db.BeginTx(ctx, nil)
	if err == nil {
		err = tx.Rollback()
	}
	switch {
	case answered:
		return nil
	case err != nil:
		return err
	}
	return errUnreachable
}

// askDirectly is ask for a *sql.Conn without a wrapper, and reports whether db is one.
func askDirectly(db Beginner, f question) (direct bool, err error) {
	on, ok := db.(interface {
		Raw(func(driverConn any) error) error
	})
	if !ok {
		return false, nil
	}
	err = on.Raw(func(dc any) error {
		var c *conn
		if c, direct = dc.(*conn); direct {
			f(c)
		}
		return nil
	})
	return direct, err
}

// asked calls the question of a context, if it has one, and reports whether it has.
func (c *conn) asked(ctx context.Context) bool {
	f, ok := ctx.Value(questionKey{}).(question)
	if ok {
		f(c)
	}
	return ok
}

var (
	errAnswered    = errors.New("anywriter: no transaction was begun: FromDB, Explain, RunTx or WithPgx has asked for the driver behind a wrapper")
	errUnreachable = errors.New("this wasn't opened with the anywriter driver, or a wrapper hides that; a wrapper has to pass on the " +
		"context of Ping or BeginTx. In place of FromDB, make a connector with driver.NewConnector and call its method Cluster before it is wrapped")
)

// WithPgx calls f with the server connection of a *sql.Conn, for what database/sql
// can't do: COPY, batches, notifications. It does the same as sql.Conn.Raw with
// PgxConn, and also works behind wrappers of the driver. f must not keep the
// connection. Changes of the session's state are undone when the *sql.Conn is closed.
func WithPgx(ctx context.Context, on *sql.Conn, f func(*pgx.Conn) error) error {
	var failed error
	err := ask(ctx, on, func(c *conn) {
		var pc *pgx.Conn
		if pc, failed = c.PgxConn(ctx); failed == nil {
			failed = f(pc)
		}
	})
	if err != nil {
		return err
	}
	return failed
}
