package meshmigration

import (
	"database/sql"
	"errors"

	"github.com/pressly/goose/v3"
)

// migrateAtStartUp is the code of docs/guides/one-writer.md. It is only compiled, because its hosts don't exist.
func migrateAtStartUp() error {
	goose.SetTableName("local.goose_db_version")
	for _, host := range []string{"n3", "n2", "n1"} {
		db, err := sql.Open("anywriter", "postgres://admin@"+host+"/bank?default_transaction_read_only=off")
		if err == nil {
			err = errors.Join(goose.Up(db, "migrations"), db.Close())
		}
		if err != nil {
			return err
		}
	}
	return nil
}

var _ = migrateAtStartUp
