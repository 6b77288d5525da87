package driver_test

import (
	"context"
	"database/sql"
	"log"

	"github.com/jackc/pgx/v5"

	"github.com/anywriter/anywriter/driver"
)

// A program with a DB for each tenant keeps no connection for the tenants that do nothing.
func Example_unusedPool() {
	db, err := sql.Open("anywriter", "postgres://app:secret@n1,n2,n3/tenant42")
	if err != nil {
		log.Fatal(err)
	}
	defer db.Close()
	db.SetMaxIdleConns(0)
}

// Every statement of the DB runs with the role that the hook sets.
func Example_loginHook() {
	cfg, err := driver.ParseConfig("postgres://app:secret@n1,n2,n3/bank")
	if err != nil {
		log.Fatal(err)
	}
	cfg.AfterConnect = func(ctx context.Context, conn *pgx.Conn) error {
		_, err := conn.Exec(ctx, "set role reporting")
		return err
	}
	db := sql.OpenDB(driver.NewConnector(cfg))
	defer db.Close()
}
