package client_test

import (
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
)

// hotLoad lets eight goroutines, as users do, change row 1 again and again and
// other rows in between, through all nodes, and returns how many attempts a
// commit of each kind took.
func hotLoad(t *testing.T, l *ledger) (statements, transactions float64) {
	t.Helper()
	_, err := l.db.ExecContext(t.Context(), "insert into ledger select i, 0 from generate_series(2, 100) i")
	require.NoError(t, err)
	opts := driver.TxOptions{Isolation: sql.LevelRepeatableRead}
	var runs, commits, total atomic.Int64
	transact := func(id int) {
		for {
			err := driver.RunTx(t.Context(), l.db, &opts, func(ctx context.Context, tx *sql.Tx) error {
				runs.Add(1)
				var n int
				if err := tx.QueryRowContext(ctx, "select n from ledger where id = $1", id).Scan(&n); err != nil {
					return err
				}
				_, err := tx.ExecContext(ctx, "update ledger set n = $1 where id = $2", n+1, id)
				return err
			})
			if err == nil {
				commits.Add(1)
				total.Add(1)
				return
			}
			require.True(t, driver.IsRetryable(err), err) // the retry budget
			virtualtime.Sleep(10 * time.Millisecond)
		}
	}
	var changes, failures atomic.Int64
	change := func(id int) {
		for {
			_, err := l.db.ExecContext(t.Context(), "update ledger set n = n + 1 where id = $1", id)
			if err == nil {
				changes.Add(1)
				total.Add(1)
				return
			}
			require.True(t, driver.IsRetryable(err), err)
			failures.Add(1)
			virtualtime.Sleep(10 * time.Millisecond)
		}
	}
	load := func(work func(id int)) int64 {
		before := l.conflicts()
		var running sync.WaitGroup
		for g := range 8 {
			running.Go(func() { // ends after its rounds
				rng := rand.New(rand.NewPCG(uint64(g), 3))
				for i := range 40 {
					if i%4 == 3 {
						work(2 + rng.IntN(99))
					} else {
						work(1)
					}
					virtualtime.Sleep(time.Duration(rng.IntN(1000)) * time.Microsecond)
				}
			})
		}
		running.Wait()
		return l.conflicts() - before
	}
	load(transact)
	conflicts := load(change)
	var sum int64
	require.NoError(t, l.db.QueryRowContext(t.Context(), "select sum(n) from ledger").Scan(&sum))
	require.Equal(t, total.Load(), sum)
	l.keyFree()
	return 1 + float64(conflicts)/float64(changes.Load()), float64(runs.Load()) / float64(commits.Load())
}

// With conflict_affinity=on hardly a conflict is left of what many are without.
func TestConflictAffinity(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	var statements, transactions [2]float64
	for i, param := range []string{"conflict_affinity=off", "conflict_affinity=on"} {
		inVirtualTime(t, func(t *testing.T, l *ledger) {
			statements[i], transactions[i] = hotLoad(t, l)
			stats := drivertest.ClusterOf(t, l.db).Stats()
			require.Equal(t, i == 1, stats.LearnedRows > 0)
			require.Equal(t, i == 1, stats.Keys.Entered > 0)
		}, param)
	}
	t.Logf("attempts per commit without and with: statements %.2f, transactions %.2f", statements, transactions)
	for _, got := range [][2]float64{statements, transactions} {
		require.Greater(t, got[0], 1.15, "the load provokes conflicts")
		require.Less(t, got[1]-1, (got[0]-1)/3, "of three conflicts two are avoided at least")
	}
}

// What is learned, what comes of it, and when it is forgotten.
func TestLearnedRow(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, l *ledger) {
		var earlier int64 // the turns before the latest conflict
		entered := func() int64 { return drivertest.ClusterOf(t, l.db).Stats().Keys.Entered - earlier }
		fine := func(context.Context, *sql.Tx, int) error { return nil }
		run := func(opts *driver.TxOptions, fn func(context.Context, *sql.Tx, int) error, want int) {
			t.Helper()
			runs, err := l.run(t.Context(), opts, fn)
			require.NoError(t, err)
			require.Equal(t, want, runs)
		}
		conflict := func(_ context.Context, _ *sql.Tx, run int) error {
			if run == 1 {
				l.overtake()
			}
			require.EqualValues(t, run-1, entered(), "the second attempt has a turn on the row")
			return nil
		}
		run(nil, fine, 1)
		require.Zero(t, entered(), "nothing is known yet")
		run(nil, conflict, 2)
		require.Equal(t, 1, drivertest.ClusterOf(t, l.db).Stats().LearnedRows)
		run(nil, fine, 1)
		require.EqualValues(t, 1, entered(), "one conflict may be chance")
		const furtherConflicts = 9 // with two runs each, the last one makes them frequent
		for range furtherConflicts {
			earlier += entered()
			run(nil, conflict, 2)
		}
		run(nil, fine, 1)
		require.EqualValues(t, 2, entered(), "the same beginning: it takes its turn at once")
		run(&driver.TxOptions{Key: "mine"}, fine, 1)
		require.EqualValues(t, 3, entered(), "one turn: a key of one's own counts")
		require.NoError(t, add(t.Context(), l.db, 1))
		require.EqualValues(t, 3, entered(), "a statement by itself is another thing")
		_, err := l.db.ExecContext(t.Context(), "update ledger set n = n + $1 where id = 1", 2)
		require.NoError(t, err)
		require.EqualValues(t, 3, entered(), "and so are other arguments")

		where := make(map[int]bool)
		for range 10 {
			require.NoError(t, driver.RunTx(t.Context(), l.db, nil, func(ctx context.Context, tx *sql.Tx) error {
				if err := add(ctx, tx, 1); err != nil {
					return err
				}
				var id int
				err := tx.QueryRowContext(ctx, "show simnode.node_id").Scan(&id)
				where[id] = true
				return err
			}))
		}
		require.Len(t, where, 1, "all go to the row's node")
		require.EqualValues(t, 13, entered())

		virtualtime.Sleep(10 * time.Second)
		run(nil, fine, 1)
		require.EqualValues(t, 13, entered(), "ten seconds without a conflict or a wait: it is forgotten")
		require.Zero(t, drivertest.ClusterOf(t, l.db).Stats().LearnedRows)
		l.keyFree()
	}, "conflict_affinity=on")
}

// With conflict_affinity=off nothing is learned, whatever the server says.
func TestNothingIsLearnedIfOff(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, l *ledger) {
		runs, err := l.run(t.Context(), nil, func(_ context.Context, _ *sql.Tx, run int) error {
			if run == 1 {
				l.overtake()
			}
			return nil
		})
		require.NoError(t, err)
		require.Equal(t, 2, runs)
		stats := drivertest.ClusterOf(t, l.db).Stats()
		require.Zero(t, stats.LearnedRows)
		require.Zero(t, stats.Keys.Entered)
	}, "conflict_affinity=off")
}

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
	synctest.Test(t, func(t *testing.T) {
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

// installSave adds optimistic locking to the arena's table, with n as the version of a row.
func (a *arena) installSave() {
	for _, text := range []string{
		"drop table if exists saves, late_saves",
		`create or replace function save(k int, version int, code text default '40001') returns int language plpgsql as $$ begin
			update t set n = n + 1 where id = k and n = version;
			if not found then raise exception 'stale version' using errcode = code; end if;
			return version + 1; end $$`,
		`create or replace function save_row() returns trigger language plpgsql as $$ begin
			perform save(new.id, new.version); return new; end $$`,
		"create table saves (id int, version int)",
		"create trigger save before insert on saves for each row execute function save_row()",
		"create table late_saves (id int, version int)",
		"create constraint trigger save after insert on late_saves deferrable initially deferred for each row execute function save_row()",
	} {
		_, err := a.programs[0].db.Exec(text)
		require.NoError(a, err)
	}
}

// saveFunc saves a row that is expected to have the given version.
type saveFunc func(ctx context.Context, p program, id, version int) error

// saveVariants returns the ways to call save.
func saveVariants() map[string]saveFunc {
	const call = "select save($1, $2)"
	exec := func(text string) saveFunc {
		return func(ctx context.Context, p program, id, version int) error {
			_, err := p.db.ExecContext(ctx, text, id, version)
			return err
		}
	}
	// All of these transactions begin with the same statement.
	inTx := func(ctx context.Context, p program, text string, args ...any) error {
		return driver.RunTx(ctx, p.db, nil, func(ctx context.Context, tx *sql.Tx) error {
			if _, err := tx.ExecContext(ctx, "set local lock_timeout = '5s'"); err != nil {
				return err
			}
			_, err := tx.ExecContext(ctx, text, args...)
			return err
		})
	}
	return map[string]saveFunc{
		"statement": exec(call),
		"40P01":     exec("select save($1, $2, '40P01')"),
		"trigger":   exec("insert into saves values ($1, $2)"),
		"query": func(ctx context.Context, p program, id, version int) error {
			return p.pool.QueryRow(ctx, call, id, version).Scan(new(int))
		},
		"struct arguments": func(ctx context.Context, p program, id, version int) error {
			_, err := p.pool.Exec(ctx, call, pgtype.Int4{Int32: int32(id), Valid: true}, sql.NullInt64{Int64: int64(version), Valid: true})
			return err
		},
		"named arguments": func(ctx context.Context, p program, id, version int) error {
			_, err := p.pool.Exec(ctx, "select save(@id, @version)", pgx.NamedArgs{"id": id, "version": version})
			return err
		},
		"batch": func(ctx context.Context, p program, id, version int) error {
			b := new(pgx.Batch)
			b.Queue("select save(id, n) from t where id < 0")
			b.Queue(call, id, version)
			return p.pool.SendBatch(ctx, b).Close()
		},
		"WithKey": func(ctx context.Context, p program, id, version int) error {
			return exec(call)(driver.WithKey(ctx, fmt.Sprint(id)), p, id, version)
		},
		"RunTx": func(ctx context.Context, p program, id, version int) error { return inTx(ctx, p, call, id, version) },
		"DO block": func(ctx context.Context, p program, id, version int) error {
			return inTx(ctx, p, fmt.Sprintf("do $$ begin perform save(%d, %d); end $$", id, version))
		},
		"deferred trigger": func(ctx context.Context, p program, id, version int) error {
			return inTx(ctx, p, "insert into late_saves values ($1, $2)", id, version)
		},
		"RunTx in Retry": func(ctx context.Context, p program, id, version int) error {
			return driver.Retry(ctx, nil, func(ctx context.Context) error { return inTx(ctx, p, call, id, version) })
		},
		"Retry": func(ctx context.Context, p program, id, version int) error {
			return driver.Retry(ctx, nil, func(ctx context.Context) error { return exec(call)(ctx, p, id, version) })
		},
	}
}

// requireStaleCallFails checks that a save with an old version soon returns the function's error.
func (a *arena) requireStaleCallFails(ctx context.Context, save saveFunc) {
	err := save(ctx, a.programs[0], 1, -1)
	var pgErr *pgconn.PgError
	require.ErrorAs(a, err, &pgErr)
	require.Equal(a, "stale version", pgErr.Message)
	require.Equal(a, driver.DefinitelyAborted, driver.OutcomeOf(err))
	x, ok := driver.ExplainError(err)
	require.True(a, ok)
	require.LessOrEqual(a, x.Attempts, 7)
	require.Equal(a, cluster.StopRaised, x.Stop)
}

func TestStaleVersionFailsEarly(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	for _, affinity := range []string{"auto", "off"} {
		for name, save := range saveVariants() {
			t.Run(affinity+"/"+name, func(t *testing.T) {
				inArena(t, 1, false, func(t *testing.T, a *arena) {
					a.installSave()
					withDeadline, cancel := context.WithTimeout(t.Context(), 15*time.Second)
					defer cancel()
					for _, ctx := range []context.Context{withDeadline, t.Context()} {
						began := time.Now()
						a.requireStaleCallFails(ctx, save)
						require.Less(t, time.Since(began), 500*time.Millisecond)
					}
				}, "conflict_affinity="+affinity)
			})
		}
	}
}

func TestStaleVersionFailsEarlyOnPostgreSQL(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	for name, save := range saveVariants() {
		t.Run(name, func(t *testing.T) {
			a := onOneServer(t, 1)
			a.installSave()
			ctx, cancel := context.WithTimeout(t.Context(), 15*time.Second)
			defer cancel()
			a.requireStaleCallFails(ctx, save)
			require.NoError(t, save(ctx, a.programs[0], 1, 0))
		})
	}
}

func TestStaleVersionsDontDelayOtherRows(t *testing.T) {
	for name, save := range saveVariants() {
		t.Run(name, func(t *testing.T) {
			if name != "statement" && name != "RunTx" {
				longtest.SkipBelow(t, longtest.Full)
			}
			inArena(t, 1, false, func(t *testing.T, a *arena) {
				a.installSave()
				p := a.programs[0]
				ctx, cancel := context.WithTimeout(t.Context(), 15*time.Second)
				defer cancel()
				var callers sync.WaitGroup
				for id := 1; id <= 6; id++ {
					callers.Go(func() { // ends after its calls
						for version := -1; version >= -3; version-- {
							assert.Error(t, save(ctx, p, id, version))
						}
					})
					callers.Go(func() { // ends after its calls
						for version := range 8 {
							virtualtime.Sleep(50 * time.Millisecond)
							began := time.Now()
							assert.NoError(t, save(ctx, p, 100+id, version))
							assert.Less(t, time.Since(began), 40*time.Millisecond)
						}
					})
				}
				callers.Wait()
				require.Zero(t, p.pool.Stats().Keys.Waited)
			})
		})
	}
}

// A closure that reads the version again meets real contention, although a function raises
// its conflicts.
func TestRereadVersionSucceeds(t *testing.T) {
	longtest.SkipBelow(t, longtest.Long)
	reread := func(text string, arg func(int) any) work {
		return func(ctx context.Context, p program, _ *rand.Rand) error {
			return driver.RunTx(ctx, p.db, nil, func(ctx context.Context, tx *sql.Tx) error {
				var version int
				if err := tx.QueryRowContext(ctx, "select n from t where id = $1", 1).Scan(&version); err != nil {
					return err
				}
				_, err := tx.ExecContext(ctx, text, arg(version))
				return err
			})
		}
	}
	plain := func(v int) any { return v }
	for name, do := range map[string]work{
		"function":         reread("select save(1, $1)", plain),
		"struct argument":  reread("select save(1, $1)", func(v int) any { return &sql.NullInt64{Int64: int64(v), Valid: true} }),
		"deferred trigger": reread("insert into late_saves values (1, $1)", plain),
		"in a later statement": func(ctx context.Context, p program, _ *rand.Rand) error {
			return driver.RunTx(ctx, p.db, nil, func(ctx context.Context, tx *sql.Tx) error {
				if _, err := tx.ExecContext(ctx, "select 1"); err != nil {
					return err
				}
				_, err := tx.ExecContext(ctx, "select save(1, (select n from t where id = 1))")
				return err
			})
		},
		"in the statement": func(ctx context.Context, p program, _ *rand.Rand) error {
			_, err := p.db.ExecContext(ctx, "select save(1, (select n from t where id = 1))")
			return err
		},
	} {
		for _, programs := range []int{1, 3} {
			t.Run(fmt.Sprintf("%s/programs=%d/simulator", name, programs), func(t *testing.T) {
				inArena(t, programs, false, func(t *testing.T, a *arena) {
					a.installSave()
					require.NoError(t, a.run(18, 30, do).err)
				})
			})
			if programs > 1 && strings.HasPrefix(name, "in ") {
				continue // with an unchanged input, the first call may lose six times against other processes
			}
			t.Run(fmt.Sprintf("%s/programs=%d/PostgreSQL", name, programs), func(t *testing.T) {
				a := onOneServer(t, programs)
				a.installSave()
				require.NoError(t, a.run(18, 30, do).err)
			})
		}
	}
}

// Another process wins against a closure many times, although the closure runs alone in its own.
func TestRereadVersionOutlastsAnotherProcess(t *testing.T) {
	inArena(t, 2, false, func(t *testing.T, a *arena) {
		a.installSave()
		attempts := 0
		require.NoError(t, driver.Retry(t.Context(), nil, func(ctx context.Context) error {
			return driver.RunTx(ctx, a.programs[0].db, nil, func(ctx context.Context, tx *sql.Tx) error {
				var version int
				require.NoError(t, tx.QueryRowContext(ctx, "select n from t where id = 1").Scan(&version))
				if attempts++; attempts <= 20 {
					_, err := a.programs[1].db.Exec(increment)
					require.NoError(t, err)
				}
				_, err := tx.ExecContext(ctx, "select save(1, $1)", version)
				return err
			})
		}))
		require.Equal(t, 21, a.sum())
	})
}

// An argument that differs in every attempt looks like a new version, but only for a while.
func TestStaleVersionWithChangingArgument(t *testing.T) {
	inArena(t, 1, false, func(t *testing.T, a *arena) {
		a.installSave()
		ctx, cancel := context.WithTimeout(t.Context(), 15*time.Second)
		defer cancel()
		began := time.Now()
		err := driver.RunTx(ctx, a.programs[0].db, nil, func(ctx context.Context, tx *sql.Tx) error {
			_, err := tx.ExecContext(ctx, "select save(1, -1), $1::timestamptz", time.Now())
			return err
		})
		var gaveUp *cluster.RetryError
		require.ErrorAs(t, err, &gaveUp)
		require.Equal(t, []any{cluster.StopRaised, 25}, []any{gaveUp.Stop, gaveUp.Attempts})
		require.Less(t, time.Since(began), 4*time.Second)
	})
}

// streamedText is a Valuer that yields its text only once.
type streamedText struct{ io.Reader }

func (s streamedText) Value() (sqldriver.Value, error) {
	text, err := io.ReadAll(s)
	return string(text), err
}

func TestRaisedConflictLeavesAValuerToTheEncoder(t *testing.T) {
	inArena(t, 1, false, func(t *testing.T, a *arena) {
		a.installSave()
		var received []string
		require.NoError(t, driver.RunTx(t.Context(), a.programs[0].db, nil, func(ctx context.Context, tx *sql.Tx) error {
			var text string
			require.NoError(t, tx.QueryRowContext(ctx, "select $1::text", streamedText{strings.NewReader("body")}).Scan(&text))
			version := len(received) - 1 // stale in the first run
			received = append(received, text)
			return errorOnly(tx.ExecContext(ctx, "select save(1, $1)", version))
		}))
		require.Equal(t, []string{"body", "body"}, received)
	})
}

// The successful retries of a closure that reads the version again don't prolong those of a
// stale call of the same function.
func TestStaleVersionAfterSuccessfulRetry(t *testing.T) {
	inArena(t, 1, false, func(t *testing.T, a *arena) {
		a.installSave()
		version := -2
		require.NoError(t, driver.RunTx(t.Context(), a.programs[0].db, nil, func(ctx context.Context, tx *sql.Tx) error {
			version++
			_, err := tx.ExecContext(ctx, "select save($1, $2)", 1, version)
			return err
		}))
		a.requireStaleCallFails(t.Context(), saveVariants()["statement"])
		a.requireStaleCallFails(t.Context(), saveVariants()["RunTx"])
	})
}

// A function that raises 40001 while another call holds its lock meets real contention,
// although its input never changes.
func TestRaisedConflictOfABusyLock(t *testing.T) {
	inArena(t, 1, false, func(t *testing.T, a *arena) {
		_, err := a.programs[0].db.Exec(`create function bump(k int) returns void language plpgsql as $$ begin
			if not pg_try_advisory_xact_lock(k) then raise exception 'busy' using errcode = '40001'; end if;
			perform pg_sleep(0.05);
			update t set n = n + 1 where id = k; end $$`)
		require.NoError(t, err)
		require.NoError(t, a.run(12, 10, func(ctx context.Context, p program, _ *rand.Rand) error {
			_, err := p.db.ExecContext(ctx, "select bump($1)", 1)
			return err
		}).err)
	})
}
