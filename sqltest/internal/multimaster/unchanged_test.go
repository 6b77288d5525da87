package multimaster

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
)

// writer is a way to run a statement that writes.
type writer func(ctx context.Context, db *sql.DB, statement string) error

func autocommit(ctx context.Context, db *sql.DB, statement string) error {
	_, err := db.ExecContext(ctx, statement)
	return err
}

// withOwnKey gives each statement another key.
func withOwnKey(ctx context.Context, db *sql.DB, statement string) error {
	return autocommit(driver.WithKey(ctx, statement), db, statement)
}

func inRunTx(ctx context.Context, db *sql.DB, statement string) error {
	return driver.RunTx(ctx, db, nil, func(ctx context.Context, tx *sql.Tx) error {
		_, err := tx.ExecContext(ctx, statement)
		return err
	})
}

func inTxAfterRead(ctx context.Context, db *sql.DB, statement string) error {
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer tx.Rollback()
	for _, text := range []string{"select 1", statement} {
		if _, err := tx.ExecContext(ctx, text); err != nil {
			return err
		}
	}
	return tx.Commit()
}

func onConnAfterRead(ctx context.Context, db *sql.DB, statement string) error {
	conn, err := db.Conn(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()
	if err := conn.QueryRowContext(ctx, "select 1").Scan(new(int)); err != nil {
		return err
	}
	_, err = conn.ExecContext(ctx, statement)
	return err
}

// A foreign key holds only among the transactions of one node. Here one program inserts a child while
// another deletes its parent.
func TestForeignKeyRaceLeavesNoOrphan(t *testing.T) {
	const races = 30
	_, n := startRealAndSlow(t)
	for i, c := range []struct {
		name   string
		write  writer
		params []string
	}{
		{"autocommit", autocommit, nil},
		{"plain transaction", inTxAfterRead, nil},
		{"RunTx", inRunTx, nil},
		{"WithKey", withOwnKey, nil},
		{"Conn that has read", onConnAfterRead, nil},
		{"Conn that has read, with one writer", onConnAfterRead, []string{"max_writers=1", "read_from=any"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			parents, children := fmt.Sprint("parents", i), fmt.Sprint("children", i)
			n.exec(t,
				"create table "+parents+" (id int primary key)",
				"create table "+children+" (parent int primary key references "+parents+" on delete cascade)",
				fmt.Sprintf("insert into %s select generate_series(1, %d)", parents, races),
				"grant all on "+parents+", "+children+" to app")
			inserter, deleter := n.open(t, c.params...), n.open(t, c.params...)
			for id := 1; id <= races; id++ {
				var inserted, deleted error
				var both sync.WaitGroup
				both.Go(func() { // ends with the statement
					inserted = c.write(t.Context(), inserter, fmt.Sprintf("insert into %s values (%d)", children, id))
				})
				deleted = c.write(t.Context(), deleter, fmt.Sprintf("delete from %s where id = %d", parents, id))
				both.Wait()
				require.NoError(t, deleted)
				if !violatesForeignKey(inserted) {
					require.NoError(t, inserted)
				}
			}
			for _, addr := range n.addrs {
				node := openPgx(t, nodes{addrs: []string{addr}})
				assert.Equal(t, "0", value(t, node, "select count(*) from "+parents))
				assert.Equal(t, "0", value(t, node, "select count(*) from "+children), "orphans")
			}
		})
	}
}

func violatesForeignKey(err error) bool {
	refusal, ok := errors.AsType[*pgconn.PgError](err)
	return ok && refusal.Code == "23503"
}

// Two programs increment one row in bursts, and retry nothing.
func TestPlainTransactionsDoNotConflict(t *testing.T) {
	const bursts = 5
	_, n := startRealAndSlow(t)
	n.exec(t, "create table counter (id int primary key, n int)", "insert into counter values (1, 0)", "grant all on counter to app")
	dbs := []*sql.DB{n.open(t), n.open(t)}
	for range bursts {
		var all sync.WaitGroup
		for w := range workers {
			all.Go(func() { // ends with the transaction
				assert.NoError(t, inTxAfterRead(t.Context(), dbs[w%2], "update counter set n = n + 1"))
			})
		}
		all.Wait()
	}
	assert.Equal(t, fmt.Sprint(bursts*workers), value(t, dbs[0], "select n from counter"))
}
