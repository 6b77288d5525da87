package cluster_test

import (
	"context"
	"database/sql"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/drivertest"
	"github.com/anywriter/anywriter/internal/longtest"
	"github.com/anywriter/anywriter/internal/virtualtime"
)

// keyed returns the work with one of a number of keys.
func keyed(keys int, do work) work {
	return func(ctx context.Context, p program, rng *rand.Rand) error {
		return do(driver.WithKey(ctx, fmt.Sprint("t/", rng.IntN(keys))), p, rng)
	}
}

func anyRow(ctx context.Context, p program, rng *rand.Rand) error {
	_, err := p.db.ExecContext(ctx, "update t set n = n + 1 where id = $1", 1+rng.IntN(200))
	return err
}

func plainTxInRetry(ctx context.Context, p program, _ *rand.Rand) error {
	return driver.Retry(ctx, nil, func(ctx context.Context) error {
		tx, err := p.db.BeginTx(ctx, nil)
		if err != nil {
			return err
		}
		defer tx.Rollback()
		if _, err := tx.ExecContext(ctx, increment); err != nil {
			return err
		}
		return tx.Commit()
	})
}

// amongReaders runs a transaction that only reads before each that writes. Both begin alike, and
// the first succeeds on a node that refuses updates.
func amongReaders(ctx context.Context, p program, rng *rand.Rand) error {
	err := driver.RunTx(ctx, p.db, nil, func(ctx context.Context, tx *sql.Tx) error {
		return tx.QueryRowContext(ctx, "select n from t where id = $1", 1).Scan(new(int))
	})
	if err != nil {
		return err
	}
	return readAndWrite(driver.TxOptions{})(ctx, p, rng)
}

// One node answers every UPDATE with a conflict, and is healthy otherwise.
func TestRepeatedConflictsMoveTheWork(t *testing.T) {
	for name, c := range map[string]struct {
		do                   work
		programs, goroutines int
		params               []string
		warm                 bool // the fault begins after some healthy work
		always               bool // run it also below depth long
	}{
		"statement":                  {do: statement, always: true},
		"RunTx":                      {do: readAndWrite(driver.TxOptions{})},
		"Retry":                      {do: plainTxInRetry},
		"batch":                      {do: contendedWork()["batch"]},
		"other texts":                {do: contendedWork()["other texts"]},
		"transfers":                  {do: transfer(sql.LevelSerializable)},
		"among readers":              {do: amongReaders},
		"any row":                    {do: anyRow},
		"WithKey":                    {do: keyed(1, statement), always: true},
		"RunTx with a key":           {do: readAndWrite(driver.TxOptions{Key: "t/1"})},
		"Retry with a key":           {do: keyed(1, plainTxInRetry)},
		"many keys":                  {do: keyed(200, anyRow), goroutines: 60},
		"many goroutines":            {do: statement, goroutines: 200},
		"late fault":                 {do: contendedWork()["other arguments"], goroutines: 60, warm: true},
		"late fault of any row":      {do: anyRow, goroutines: 60, warm: true},
		"late fault, three programs": {do: readAndWrite(driver.TxOptions{}), programs: 3, warm: true},
		"few connections":            {do: keyed(200, anyRow), goroutines: 60, params: []string{"max_conns_per_node=2"}},
		"three programs":             {do: statement, programs: 3},
		"three with RunTx":           {do: readAndWrite(driver.TxOptions{}), programs: 3},
		"three with same key":        {do: keyed(1, statement), programs: 3},
	} {
		for node := 1; node <= 3; node++ {
			for _, deadline := range []time.Duration{0, 30 * time.Second} {
				if !longtest.AtLeast(t, longtest.Long) && (!c.always || deadline > 0) {
					continue
				}
				t.Run(fmt.Sprintf("%s/node=%d/deadline=%v", name, node, deadline), func(t *testing.T) {
					inArena(t, max(c.programs, 1), false, func(t *testing.T, a *arena) {
						a.deadline = deadline
						goroutines := max(c.goroutines, 12)
						if c.warm {
							a.run(goroutines, 5, c.do)
						}
						a.failUpdates(0, node)
						f := a.run(goroutines, longtest.Count(t, 60, 60, 600)/goroutines, c.do)
						require.NoError(t, f.err, "%d failed", f.failed)
						require.Less(t, f.attempts, 1.6)
					}, c.params...)
				})
			}
		}
	}
}

func TestWorkLeavesTwoNodesThatOnlyConflict(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	inArena(t, 1, false, func(t *testing.T, a *arena) {
		a.deadline = 0
		home := a.home()
		for _, other := range []int{home%3 + 1, (home+1)%3 + 1} {
			undos := a.failUpdates(0, home, other)
			require.NoError(t, a.run(8, 10, statement).err)
			for _, undo := range undos {
				undo()
			}
		}
	})
}

func TestWorkReturnsToANodeThatNoLongerConflicts(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	inArena(t, 1, false, func(t *testing.T, a *arena) {
		ranOn := func() (node int) {
			ctx := driver.WithKey(t.Context(), "t/1")
			require.NoError(t, a.programs[0].db.QueryRowContext(ctx, increment+" returning current_setting('simnode.node_id')::int").Scan(&node))
			return node
		}
		own := ranOn()
		undo := a.failUpdates(0, own)[0]
		for range 60 {
			require.NotEqual(t, own, ranOn())
			virtualtime.Sleep(500 * time.Millisecond)
		}
		require.Less(t, a.conflicts(), int64(50), "the node gets few attempts in half a minute")
		undo()
		virtualtime.Sleep(10 * time.Second)
		require.Equal(t, own, ranOn())
	})
}

// On real servers only a trigger can answer every UPDATE with a conflict. Servers that decide their
// own commits keep the keys, which may stand for data that no other server has.
func TestRaisedConflictsMoveWorkWithoutAKey(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	servers, dsn := drivertest.Servers(t, 2)
	for _, s := range servers {
		drivertest.Control(t, s, "create table t as select 1 as id, 0 as n")
		drivertest.Control(t, s, `create function refuse() returns trigger language plpgsql
			as $$ begin raise serialization_failure; end $$`)
	}
	virtualtime.Test(t, func(t *testing.T) {
		keyFailures := 0
		for _, s := range servers {
			drivertest.Control(t, s, "create trigger refuse before update on t execute function refuse()")
			db := drivertest.OpenDSN(t, dsn)
			drivertest.WaitRoles(t, db, cluster.RoleWriter, cluster.RoleWriter)
			for range 10 {
				require.NoError(t, statement(t.Context(), program{db: db}, nil))
			}
			if err := statement(driver.WithKey(t.Context(), "t/1"), program{db: db}, nil); err != nil {
				drivertest.RequireState(t, err, "40001")
				keyFailures++
			}
			drivertest.Control(t, s, "drop trigger refuse on t")
		}
		require.Equal(t, 1, keyFailures)
	})
}
