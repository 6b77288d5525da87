package sql_test

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/virtualtime"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/internal/simtest"
)

// The reader of an outbox takes rows below the snapshot's lowest number, and so misses none
// that another node commits late.
func TestSnapshotsAcrossNodes(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		const safe = "select count(*) from outbox where tx < pg_snapshot_xmin(pg_current_snapshot())"
		sim := simtest.Start(t, simnode.Config{InMemory: true})
		late, early, reader := simtest.Connect(t, sim, 1), simtest.Connect(t, sim, 2), simtest.Connect(t, sim, 3)
		begin := func(id int) int {
			simtest.Exec(t, late, fmt.Sprintf("begin; insert into outbox values (%d)", id))
			return simtest.Ask(t, late, "select txid_current()")
		}
		status := func(number int) (s string) {
			require.NoError(t, reader.QueryRow(t.Context(), "select txid_status($1)", number).Scan(&s))
			return s
		}
		simtest.Exec(t, late, "create table outbox (id int primary key, tx xid8 default pg_current_xact_id())")
		number := begin(1)
		simtest.Exec(t, early, "insert into outbox values (2)")
		simtest.Exec(t, reader, "begin isolation level repeatable read")
		require.Equal(t, "in progress", status(number))
		simtest.Exec(t, late, "commit")
		require.Equal(t, "committed", status(number))
		require.Zero(t, simtest.Ask(t, reader, safe))
		require.Equal(t, number, simtest.Ask(t, reader, "select txid_snapshot_xip(txid_current_snapshot())"))
		simtest.Exec(t, reader, "commit")
		require.Equal(t, 2, simtest.Ask(t, reader, safe))

		number = begin(3)
		simtest.Exec(t, early, "insert into outbox values (3)")
		_, err := late.Exec(t.Context(), "commit")
		require.Equal(t, "40001", simtest.SQLState(err))
		require.Equal(t, "aborted", status(number))

		number = begin(4)
		_, err = late.Exec(t.Context(), "select 1/0")
		require.Error(t, err)
		require.Equal(t, "aborted", status(number), "before its ROLLBACK")
		simtest.Exec(t, late, "rollback")

		number = begin(4)
		sim.Node(1).Kill()
		simtest.Exec(t, early, "insert into outbox values (5)")
		require.Equal(t, "aborted", status(number))
		require.Equal(t, 4, simtest.Ask(t, reader, safe))
	})
}

func TestSignalsToASession(t *testing.T) {
	for function, want := range map[string]string{"pg_cancel_backend": "57014", "pg_terminate_backend": "57P01"} {
		virtualtime.Test(t, func(t *testing.T) {
			sim := simtest.Start(t, simnode.Config{InMemory: true})
			sleeper, done := simtest.Connect(t, sim, 1), make(chan error, 1)
			signal := fmt.Sprintf("select %s(%d)::int", function, sleeper.PgConn().PID())
			go func() { // ends with the statement
				_, err := sleeper.Exec(t.Context(), "select pg_sleep(60)")
				done <- err
			}()
			synctest.Wait()
			require.Zero(t, simtest.Ask(t, simtest.Connect(t, sim, 2), signal), "a node knows its own sessions")
			require.Equal(t, 1, simtest.Ask(t, simtest.Connect(t, sim, 1), signal))
			require.Equal(t, want, simtest.SQLState(<-done))
		})
	}
}

// Optimistic locking by xmin: each node shows the same value, and of two updates that name it
// only one finds the row.
func TestXminAcrossNodes(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		const version = "select xmin::text::int from doc where id = 1"
		sim := simtest.Start(t, simnode.Config{InMemory: true})
		first, second := simtest.Connect(t, sim, 1), simtest.Connect(t, sim, 1)
		simtest.Exec(t, first, "create table doc (id int primary key, v int); insert into doc values (1, 0)")
		read := simtest.Ask(t, simtest.Connect(t, sim, 2), version)
		update := fmt.Sprintf("update doc set v = v + 1 where xmin = %d returning xmin::text::int", read)

		simtest.Exec(t, first, "begin")
		written, updated := simtest.Ask(t, first, update), make(chan int64, 1)
		go func() { // ends with the statement
			tag, err := second.Exec(t.Context(), update)
			assert.NoError(t, err)
			updated <- tag.RowsAffected()
		}()
		synctest.Wait()
		simtest.Exec(t, first, "commit")
		require.Zero(t, <-updated, "the row that it waited for has another xmin")
		require.Greater(t, written, read)
		for node := 1; node <= 3; node++ {
			require.Equal(t, written, simtest.Ask(t, simtest.Connect(t, sim, node), version))
		}

		written = simtest.Ask(t, first, "with u as (insert into doc select generate_series(2, 1000) returning xmin) select max(xmin::text::int) from u")
		require.Equal(t, 999, simtest.Ask(t, simtest.Connect(t, sim, 3), fmt.Sprintf("select count(*) from doc where xmin = %d", written)), "a commit in parts")

		sim.Node(2).Kill()()
		require.Equal(t, written, simtest.Ask(t, simtest.Connect(t, sim, 2), "select xmin::text::int from doc where id = 2"), "after a restart")
	})
}
