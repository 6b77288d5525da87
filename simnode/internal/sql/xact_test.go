package sql_test

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
)

// The reader of an outbox takes rows below the snapshot's lowest number, and so misses none
// that another node commits late.
func TestSnapshotsAcrossNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const safe = "select count(*) from outbox where tx < pg_snapshot_xmin(pg_current_snapshot())"
		sim := simbed.Start(t, simnode.Config{InMemory: true})
		late, early, reader := simbed.Connect(t, sim, 1), simbed.Connect(t, sim, 2), simbed.Connect(t, sim, 3)
		begin := func(id int) int {
			simbed.Exec(t, late, fmt.Sprintf("begin; insert into outbox values (%d)", id))
			return simbed.Ask(t, late, "select txid_current()")
		}
		status := func(number int) (s string) {
			require.NoError(t, reader.QueryRow(t.Context(), "select txid_status($1)", number).Scan(&s))
			return s
		}
		simbed.Exec(t, late, "create table outbox (id int primary key, tx xid8 default pg_current_xact_id())")
		number := begin(1)
		simbed.Exec(t, early, "insert into outbox values (2)")
		simbed.Exec(t, reader, "begin isolation level repeatable read")
		require.Equal(t, "in progress", status(number))
		simbed.Exec(t, late, "commit")
		require.Equal(t, "committed", status(number))
		require.Zero(t, simbed.Ask(t, reader, safe))
		require.Equal(t, number, simbed.Ask(t, reader, "select txid_snapshot_xip(txid_current_snapshot())"))
		simbed.Exec(t, reader, "commit")
		require.Equal(t, 2, simbed.Ask(t, reader, safe))

		number = begin(3)
		simbed.Exec(t, early, "insert into outbox values (3)")
		_, err := late.Exec(t.Context(), "commit")
		require.Equal(t, "40001", simbed.SQLState(err))
		require.Equal(t, "aborted", status(number))

		number = begin(4)
		_, err = late.Exec(t.Context(), "select 1/0")
		require.Error(t, err)
		require.Equal(t, "aborted", status(number), "before its ROLLBACK")
		simbed.Exec(t, late, "rollback")

		number = begin(4)
		sim.Node(1).Kill()
		simbed.Exec(t, early, "insert into outbox values (5)")
		require.Equal(t, "aborted", status(number))
		require.Equal(t, 4, simbed.Ask(t, reader, safe))
	})
}

func TestSignalsToASession(t *testing.T) {
	for function, want := range map[string]string{"pg_cancel_backend": "57014", "pg_terminate_backend": "57P01"} {
		synctest.Test(t, func(t *testing.T) {
			sim := simbed.Start(t, simnode.Config{InMemory: true})
			sleeper, done := simbed.Connect(t, sim, 1), make(chan error, 1)
			signal := fmt.Sprintf("select %s(%d)::int", function, sleeper.PgConn().PID())
			go func() { // ends with the statement
				_, err := sleeper.Exec(t.Context(), "select pg_sleep(60)")
				done <- err
			}()
			synctest.Wait()
			require.Zero(t, simbed.Ask(t, simbed.Connect(t, sim, 2), signal), "a node knows its own sessions")
			require.Equal(t, 1, simbed.Ask(t, simbed.Connect(t, sim, 1), signal))
			require.Equal(t, want, simbed.SQLState(<-done))
		})
	}
}

// Optimistic locking by xmin: each node shows the same value, and of two updates that name it
// only one finds the row.
func TestXminAcrossNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const version = "select xmin::text::int from doc where id = 1"
		sim := simbed.Start(t, simnode.Config{InMemory: true})
		first, second := simbed.Connect(t, sim, 1), simbed.Connect(t, sim, 1)
		simbed.Exec(t, first, "create table doc (id int primary key, v int); insert into doc values (1, 0)")
		read := simbed.Ask(t, simbed.Connect(t, sim, 2), version)
		update := fmt.Sprintf("update doc set v = v + 1 where xmin = %d returning xmin::text::int", read)

		simbed.Exec(t, first, "begin")
		written, updated := simbed.Ask(t, first, update), make(chan int64, 1)
		go func() { // ends with the statement
			tag, err := second.Exec(t.Context(), update)
			assert.NoError(t, err)
			updated <- tag.RowsAffected()
		}()
		synctest.Wait()
		simbed.Exec(t, first, "commit")
		require.Zero(t, <-updated, "the row that it waited for has another xmin")
		require.Greater(t, written, read)
		for node := 1; node <= 3; node++ {
			require.Equal(t, written, simbed.Ask(t, simbed.Connect(t, sim, node), version))
		}

		written = simbed.Ask(t, first, "with u as (insert into doc select generate_series(2, 1000) returning xmin) select max(xmin::text::int) from u")
		require.Equal(t, 999, simbed.Ask(t, simbed.Connect(t, sim, 3), fmt.Sprintf("select count(*) from doc where xmin = %d", written)), "a commit in parts")

		sim.Node(2).Kill()()
		require.Equal(t, written, simbed.Ask(t, simbed.Connect(t, sim, 2), "select xmin::text::int from doc where id = 2"), "after a restart")
	})
}
