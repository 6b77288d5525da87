package client_test

import (
	"context"
	"database/sql"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/health"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/hook"
	"github.com/anywriter/anywriter/sqltest/faultproxy"
)

// hiddenWriteSchema has a view that adds a row to visits. late_visit does so at its third row.
const hiddenWriteSchema = `
create table visits (id serial primary key);
create function add_visit() returns int language sql as 'insert into visits default values returning 1';
create view visit as select add_visit() as n;
create view late_visit as select case when i = 3 then add_visit() else 0 end as n from generate_series(1, 3) i;
create view no_visit as select 1 as n`

var allExecModes = []string{"cache_statement", "cache_describe", "describe_exec", "exec", "simple_protocol"}

// lostValue is the argument of a read whose response loseResponse loses.
const lostValue = "lost answer"

func loseResponse(proxy *faultproxy.Proxy) *faultproxy.Armed {
	return proxy.MustAdd(atSync(lostValue, faultproxy.CutReply, faultproxy.After))
}

func loseCommit(proxy *faultproxy.Proxy) *faultproxy.Armed {
	return proxy.MustAdd(atSync("commit\x00", faultproxy.CutReply, faultproxy.After))
}

func readOf(view string) string {
	return "select n from " + view + " where $1::text <> '' -- a comment"
}

// waysToRead returns functions that run a read, and check its column if they can.
func waysToRead(t *testing.T, db *sql.DB) map[string]func(text string) error {
	ctx, pool := t.Context(), drivertest.ClusterOf(t, db)
	collect := func(rows pgx.Rows, _ error) error { // CollectRows returns the same error
		_, err := pgx.CollectRows(rows, pgx.RowToStructByName[struct{ N int }])
		return err
	}
	return map[string]func(string) error{
		"Exec": func(text string) error { return errorOnly(db.ExecContext(ctx, text, lostValue)) },
		"database/sql": func(text string) error {
			rows, err := db.QueryContext(ctx, text, lostValue)
			if err != nil {
				return err
			}
			columns, _ := rows.Columns() // an error leaves them empty
			assert.Equal(t, []string{"n"}, columns)
			for rows.Next() {
			}
			return rows.Err()
		},
		"Pool.Query": func(text string) error { return collect(pool.Query(ctx, text, lostValue)) },
		"the simple protocol as an option": func(text string) error {
			return collect(pool.Query(ctx, text, pgx.QueryExecModeSimpleProtocol, lostValue))
		},
		"a batch": func(text string) error {
			var batch pgx.Batch
			batch.Queue("select 1")
			batch.Queue(text, lostValue)
			return pool.SendBatch(ctx, &batch).Close()
		},
	}
}

// takeVisits returns the number of visits, and deletes them.
func takeVisits(t *testing.T, server *pgtest.Server) string {
	return drivertest.Control(t, server, "with gone as (delete from visits returning 1) select count(*) from gone")
}

func TestHiddenWriteIsNotRepeated(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	server := pgtest.Start(t, pgtest.Options{})
	runScript(t, server, hiddenWriteSchema)
	check := func(t *testing.T, dsn, addr string) {
		for _, mode := range allExecModes {
			db, proxy := throughProxy(t, drivertest.Patient(dsn), addr, "default_query_exec_mode="+mode)
			for way, read := range waysToRead(t, db) {
				for _, view := range []string{"visit", "late_visit"} {
					loseResponse(proxy)
					err := read(readOf(view))
					assert.Equal(t, driver.CommitSent, driver.OutcomeOf(err), "%s, %s, %s: %v", mode, way, view, err)
					assert.Equal(t, "1", takeVisits(t, server), "%s, %s, %s", mode, way, view)
				}
				for _, view := range []string{"no_visit", "(table no_visit limit 0) nothing"} {
					lost := loseResponse(proxy)
					assert.NoError(t, read(readOf(view)), "%s, %s, %s", mode, way, view)
					assert.Equal(t, 1, lost.Fired())
				}
			}
			require.NoError(t, errorOnly(db.Exec("select n from visit")), "no transaction is left, and the node takes writes")
			assert.Equal(t, "1", takeVisits(t, server))
			drivertest.CheckIdle(t, db)
			require.NoError(t, db.Close())
		}
	}
	t.Run("direct", func(t *testing.T) { check(t, server.DSN(), server.Addr()) })
	t.Run("PgBouncer", func(t *testing.T) {
		bouncer := server.Bouncer(t, pgtest.BouncerOptions{Settings: map[string]string{"pool_mode": "transaction"}})
		check(t, bouncer.DSN(), bouncer.Addr())
	})
}

func TestRepeatedReadTakesOneFlushAndNoLookup(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	server := pgtest.Start(t, pgtest.Options{})
	for _, mode := range allExecModes {
		db, proxy := throughProxy(t, drivertest.Patient(server.DSN()), server.Addr(), "default_query_exec_mode="+mode)
		var mu sync.Mutex
		var flushes []string
		open := map[int64]string{}
		proxy.MustAdd(faultproxy.Rule{Direction: faultproxy.ToServer, Action: faultproxy.Observe, Match: func(m faultproxy.Message) bool {
			mu.Lock()
			defer mu.Unlock()
			open[m.Conn] += string(m.Body())
			if m.Type == 'S' || m.Type == 'Q' {
				flushes = append(flushes, open[m.Conn])
				delete(open, m.Conn)
			}
			return false
		}})
		loseResponse(proxy)
		require.NoError(t, errorOnly(db.Exec("select lower($1)", lostValue)))
		mu.Lock()
		sent := strings.Join(flushes, "<flush>")
		mu.Unlock()
		assert.Regexp(t, `begin read only[^<]*`+lostValue+`[^<]*commit`, strings.ToValidUTF8(sent, "?"), mode)
		assert.NotContains(t, sent, "provolatile", mode)
	}
}

func TestOtherRepetitionsMayWrite(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	server := pgtest.Start(t, pgtest.Options{})
	runScript(t, server, hiddenWriteSchema+`; create sequence runs;
		create function conflict_once() returns int language plpgsql as
			'begin if nextval(''runs'') = 1 then raise serialization_failure; end if; return add_visit(); end';
		create view conflicting_visit as select conflict_once() as n`)
	db, proxy := throughProxy(t, drivertest.Patient(server.DSN()), server.Addr())
	for _, hint := range []func(context.Context) context.Context{driver.WithIdempotent, driver.WithReadOnly} {
		loseResponse(proxy)
		require.NoError(t, errorOnly(db.ExecContext(hint(t.Context()), readOf("visit"), lostValue)))
		assert.Equal(t, "2", takeVisits(t, server))
	}
	require.NoError(t, errorOnly(db.Exec("select n from conflicting_visit")))
	assert.Equal(t, "1", takeVisits(t, server))
}

// The statement isn't repeated by itself here, but with the function of RunTx or Retry.
func TestHiddenWriteInFunctionThatRunsAgain(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	server := pgtest.Start(t, pgtest.Options{})
	runScript(t, server, hiddenWriteSchema)
	for _, mode := range []string{"cache_statement", "simple_protocol"} {
		db, proxy := throughProxy(t, drivertest.Patient(server.DSN()), server.Addr(), "default_query_exec_mode="+mode)
		ctx, pool := t.Context(), drivertest.ClusterOf(t, db)
		runTx := func(ctx context.Context, opts *driver.TxOptions, text string) error {
			return driver.RunTx(ctx, db, opts, func(ctx context.Context, tx *sql.Tx) error {
				return errorOnly(tx.ExecContext(ctx, text, lostValue))
			})
		}
		for way, run := range map[string]func(text string) error{
			"RunTx": func(text string) error { return runTx(ctx, nil, text) },
			"WithCommit": func(text string) error {
				if mode == "simple_protocol" {
					return runTx(ctx, nil, text) // WithCommit has no effect
				}
				return pool.RunTx(ctx, nil, func(ctx context.Context, tx pgx.Tx) error {
					return errorOnly(tx.Exec(cluster.WithCommit(ctx), text, lostValue))
				})
			},
			"Retry of a transaction": func(text string) error {
				return pool.Retry(ctx, nil, func(ctx context.Context) error {
					return pgx.BeginTxFunc(ctx, pool, pgx.TxOptions{AccessMode: pgx.ReadWrite}, func(tx pgx.Tx) error {
						return errorOnly(tx.Exec(ctx, text, lostValue))
					})
				})
			},
			"Retry of RunTx": func(text string) error {
				return driver.Retry(ctx, nil, func(ctx context.Context) error { return runTx(ctx, &driver.TxOptions{MaxAttempts: 1}, text) })
			},
			"Retry of a used Conn": func(text string) error {
				return pool.Retry(ctx, nil, func(ctx context.Context) error {
					return pool.AcquireFunc(ctx, func(conn *cluster.Conn) error {
						require.NoError(t, errorOnly(conn.Exec(ctx, "select 1")))
						return errorOnly(conn.Exec(ctx, text, lostValue))
					})
				})
			},
		} {
			lose := loseCommit
			if way == "Retry of a used Conn" {
				lose = loseResponse
			}
			lose(proxy)
			err := run(readOf("visit"))
			assert.Equal(t, driver.CommitSent, driver.OutcomeOf(err), "%s, %s: %v", mode, way, err)
			assert.Equal(t, "1", takeVisits(t, server), "%s, %s", mode, way)

			lost := lose(proxy)
			assert.NoError(t, run(readOf("no_visit")), "%s, %s", mode, way)
			assert.Equal(t, 1, lost.Fired())
		}
		drivertest.CheckIdle(t, db)
	}
}

func TestHiddenWriteThatHasSucceededInRetry(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	server := pgtest.Start(t, pgtest.Options{})
	runScript(t, server, hiddenWriteSchema)
	pool := drivertest.ClusterOf(t, drivertest.OpenDSN(t, drivertest.WithParams(server.DSN(), "conflict_affinity=off")))
	for way, read := range map[string]func(ctx context.Context, view string) error{
		"autocommit": func(ctx context.Context, view string) error { return errorOnly(pool.Exec(ctx, "table "+view)) },
		"a transaction": func(ctx context.Context, view string) error {
			return pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error { return errorOnly(tx.Exec(ctx, "table "+view)) })
		},
	} {
		// readAndWrite has a conflict in its first call.
		readAndWrite := func(view string) error {
			calls := 0
			return pool.Retry(t.Context(), nil, func(ctx context.Context) error {
				if err := read(ctx, view); err != nil {
					return err
				}
				if calls++; calls == 1 {
					return conflictingTx(ctx, pool)
				}
				return pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error {
					if _, err := tx.Exec(ctx, "table visits"); err != nil {
						return err
					}
					return errorOnly(tx.Exec(ctx, "insert into visits default values"))
				})
			})
		}
		err := readAndWrite("visit")
		assert.Equal(t, driver.CommitSent, driver.OutcomeOf(err), "%s: %v", way, err)
		assert.Equal(t, "1", takeVisits(t, server), way)

		assert.NoError(t, readAndWrite("no_visit"), way)
		assert.Equal(t, "1", takeVisits(t, server), way)
	}
}

// No rollback undoes what dblink_exec has committed on its own connection.
func TestStatementWithDblinkExecIsNotRepeated(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	server := pgtest.Start(t, pgtest.Options{}).NeedContrib(t, "dblink")
	runScript(t, server, hiddenWriteSchema+`; create extension dblink; create sequence runs;
		create function conflict_once(text) returns int language plpgsql as
			'begin if nextval(''runs'') % 2 = 1 then raise serialization_failure; end if; return 1; end'`)
	ctx, pool := t.Context(), drivertest.ClusterOf(t, drivertest.OpenDSN(t, server.DSN()))
	write := "dblink_exec('" + server.DSN() + "', 'insert into visits default values')"
	text := "select conflict_once(" + write + ")"
	var batch pgx.Batch
	batch.Queue("select 1")
	batch.Queue(text)
	for way, run := range map[string]func() error{
		"Exec":    func() error { return errorOnly(pool.Exec(ctx, text)) },
		"a batch": func() error { return pool.SendBatch(ctx, &batch).Close() },
		"RunTx": func() error {
			return pool.RunTx(ctx, nil, func(ctx context.Context, tx pgx.Tx) error { return errorOnly(tx.Exec(ctx, text)) })
		},
		"a later conflict in RunTx": func() error {
			return pool.RunTx(ctx, &cluster.RunOptions{RereadsInput: true}, func(ctx context.Context, tx pgx.Tx) error {
				require.NoError(t, errorOnly(tx.Exec(ctx, "select "+write)))
				return errorOnly(tx.Exec(ctx, "select conflict_once('')"))
			})
		},
		"Retry": func() error {
			return pool.Retry(ctx, nil, func(ctx context.Context) error { return errorOnly(pool.Exec(ctx, text)) })
		},
	} {
		runScript(t, server, "alter sequence runs restart")
		assert.ErrorContains(t, run(), "no rollback undoes", way)
		assert.Equal(t, "1", takeVisits(t, server), way)
	}
	runScript(t, server, "alter sequence runs restart")
	require.NoError(t, errorOnly(pool.Exec(driver.WithIdempotent(ctx), text)))
	require.Equal(t, "2", takeVisits(t, server))

	runScript(t, server, "create table changing as select 1 as n")
	for range 2 {
		require.NoError(t, errorOnly(pool.Exec(ctx, "select n, "+write+" from changing where n = $1", 1)), "an outdated statement hasn't run")
		runScript(t, server, "alter table changing alter n type bigint")
		require.Equal(t, "1", takeVisits(t, server))
	}
}

func TestHiddenWriteOfAnotherGoroutine(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	server := pgtest.Start(t, pgtest.Options{})
	runScript(t, server, hiddenWriteSchema)
	db, proxy := throughProxy(t, drivertest.Patient(server.DSN()), server.Addr(), "default_query_exec_mode=exec", "conflict_affinity=off")
	pool := drivertest.ClusterOf(t, db)
	for way, read := range map[string]func(context.Context) error{
		"autocommit": func(ctx context.Context) error { return errorOnly(pool.Exec(ctx, "table visit -- commit")) },
		"a transaction": func(ctx context.Context) error {
			return pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error { return errorOnly(tx.Exec(ctx, "table visit")) })
		},
	} {
		var reader sync.WaitGroup
		held := proxy.MustAdd(atSync("commit\x00", faultproxy.Hold, faultproxy.Before))
		_, _ = retryOnce(t, pool, func(ctx context.Context, call int) {
			if call > 1 {
				assert.Equal(t, driver.CommitSent, driver.OutcomeOf(read(ctx)), way)
				return
			}
			reader.Go(func() { assert.NoError(t, read(ctx), way) }) // ends after Thaw
			<-held.Done()
		})
		held.Thaw()
		reader.Wait()
		assert.Equal(t, "1", takeVisits(t, server), "%s in flight", way)

		var first context.Context
		_, err := retryOnce(t, pool, func(ctx context.Context, call int) {
			if call == 1 {
				first = ctx
				return
			}
			assert.NoError(t, errorOnly(pool.Exec(first, "table no_visit")), "a late read isn't refused")
			assert.Error(t, read(first), way)
			assert.NoError(t, read(ctx), way)
		})
		assert.NoError(t, err, way)
		assert.Equal(t, "1", takeVisits(t, server), "%s after the function has returned", way)
	}
}

func TestTransactionMayWriteAfterLostCommitOfReads(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	server := pgtest.Start(t, pgtest.Options{})
	runScript(t, server, hiddenWriteSchema)
	db, proxy := throughProxy(t, drivertest.Patient(server.DSN()), server.Addr())
	for _, readsFirst := range []bool{false, true} {
		calls, lost := 0, loseCommit(proxy)
		require.NoError(t, driver.RunTx(t.Context(), db, &driver.TxOptions{MaxAttempts: 2}, func(ctx context.Context, tx *sql.Tx) error {
			calls++
			if calls == 1 || readsFirst {
				require.NoError(t, errorOnly(tx.ExecContext(ctx, "table visits")))
			}
			if calls == 1 {
				return nil
			}
			return errorOnly(tx.ExecContext(ctx, "insert into visits default values"))
		}))
		assert.Equal(t, 1, lost.Fired())
		assert.Equal(t, "1", takeVisits(t, server))
	}
}

func TestHedgeCannotWrite(t *testing.T) {
	t.Parallel()
	for _, mode := range []pgx.QueryExecMode{pgx.QueryExecModeCacheStatement, pgx.QueryExecModeSimpleProtocol} {
		onWarmBed(t, func(c *pgx.ConnConfig) { c.DefaultQueryExecMode = mode }, func(b readBed) {
			require.NoError(b, errorOnly(b.db.Exec(hiddenWriteSchema)))
			virtualtime.Sleep(100 * time.Millisecond)
			for i, view := range []string{"visit", "late_visit"} {
				b.stall(50*time.Millisecond, b.nextNode())
				rows, _ := b.pool.Query(b.Context(), "select n from "+view+" kv") // CollectRows returns the same error
				require.NoError(b, errorOnly(pgx.CollectRows(rows, pgx.RowTo[int])), view)
				virtualtime.Sleep(time.Second)
				require.EqualValues(b, i+1, b.pool.Stats().Hedges.Sent, "the read was slow enough for a hedge")
				var visits int
				require.NoError(b, b.db.QueryRow("select count(*) from visits").Scan(&visits))
				require.Equal(b, i+1, visits, view)
			}
			for _, n := range b.pool.Stats().Nodes {
				assert.Equal(b, cluster.RoleWriter, n.Role)
				assert.Zero(b, n.Outcomes.CommitSent)
			}
			drivertest.CheckIdle(b, b.db)
		})
	}
}

func TestRepeatedReadOnTheSimulator(t *testing.T) {
	longtest.NeedsRealTime(t) // the simulator listens on TCP
	t.Parallel()
	for _, dsql := range []bool{false, true} {
		sim := drivertest.StartSim(t, simnode.Config{Nodes: 1, DSQL: dsql})
		var guards atomic.Int64
		t.Cleanup(sim.Intercept(hook.Set{After: func(st hook.Statement, r hook.Result) {
			if strings.HasPrefix(st.SQL, "begin read only") && r.Code == "" {
				guards.Add(1)
			}
		}}))
		for _, mode := range allExecModes {
			db := drivertest.OpenDSN(t, drivertest.WithParams(drivertest.Patient(sim.DSN()), "default_query_exec_mode="+mode))
			for way, read := range waysToRead(t, db) {
				require.NoError(t, errorOnly(sim.CutAfter(simnode.Statements("%one_row%"), 1)))
				assert.NoError(t, read(readOf("(select 1 as n) one_row")), "DSQL %t, %s, %s", dsql, mode, way)
				assert.EqualValues(t, 1, guards.Swap(0), "DSQL %t, %s, %s", dsql, mode, way)
			}
			drivertest.CheckIdle(t, db)
		}
	}
}

// The first statement of these transactions counts as a read, although its text doesn't look like one.
func TestHiddenWriteAfterAnOpaqueFirstStatement(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	server := pgtest.Start(t, pgtest.Options{})
	runScript(t, server, hiddenWriteSchema+"; create function is_ok() returns int language sql as 'select 1'")
	proxy := drivertest.StartProxy(t, server.Addr())
	db := drivertest.OpenWith(t, strings.Replace(server.DSN(), server.Addr(), proxy.Addr().String(), 1), func(c *driver.Config) {
		c.AfterConnect = func(ctx context.Context, conn *pgx.Conn) error {
			return errorOnly(conn.Prepare(ctx, "get_visit", "select n from visit"))
		}
	})
	require.NoError(t, db.Ping())
	for name, fn := range map[string]func(context.Context, pgx.Tx) error{
		"the name of a statement": func(ctx context.Context, tx pgx.Tx) error { return errorOnly(tx.Exec(ctx, "get_visit")) },
		"a function under WithReadOnly": func(ctx context.Context, tx pgx.Tx) error {
			require.NoError(t, errorOnly(tx.Exec(cluster.WithReadOnly(ctx), "select public.is_ok()")))
			return errorOnly(tx.Exec(ctx, "select n from visit"))
		},
	} {
		loseCommit(proxy)
		err := drivertest.ClusterOf(t, db).RunTx(t.Context(), nil, fn)
		assert.Equal(t, driver.CommitSent, driver.OutcomeOf(err), name)
		assert.Equal(t, "1", takeVisits(t, server), name)
	}
}

func TestLostReadDoesNotForbidRawWrites(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	server, db, proxy := visitsServer(t)
	pool := drivertest.ClusterOf(t, db)
	loseCommit(proxy)
	require.NoError(t, pool.Retry(t.Context(), nil, func(ctx context.Context) error {
		if err := pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error { return errorOnly(tx.Exec(ctx, "table visits")) }); err != nil {
			return err
		}
		return pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error { return rawWrites["PgConn"](ctx, tx.Conn()) })
	}))
	assert.Equal(t, "1", takeVisits(t, server))
}

// TestOverloadedBuiltIn loses the answer to a call of the application's log(text, text),
// which inserts a row. The function is created after the pool was opened.
func TestOverloadedBuiltIn(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	server := pgtest.Start(t, pgtest.Options{})
	db, proxy := throughProxy(t, server.DSN(), server.Addr())
	lose := func(text string) *faultproxy.Armed {
		return proxy.MustAdd(atSync(text, faultproxy.CutReply, faultproxy.After))
	}
	armed := lose("lost answer")
	require.NoError(t, errorOnly(db.Exec("select log(2, 8), $1::text", "lost answer")), "the built-in function is tried again")
	require.Equal(t, 1, armed.Fired())

	drivertest.Control(t, server, "create table entries (way text)")
	drivertest.Control(t, server, "create function log(text, text) returns int language sql as 'insert into entries values ($1) returning 1'")
	for way, run := range commitWays(t, db) {
		switch way {
		case "RunTx", "as text":
			lose("commit\x00")
		default:
			lose("lost answer")
		}
		err := run("select log($1, $2)", way, "lost answer")
		assert.Equal(t, driver.CommitSent, driver.OutcomeOf(err), "%s: %v", way, err)
		assert.Equal(t, "1", drivertest.Control(t, server, "select count(*) from entries where way = '"+way+"'"), way)
	}
	for _, text := range []string{"select pg_catalog.log(2, 8), $1::text", "select lower($1)"} {
		armed := lose("lost answer")
		require.NoError(t, errorOnly(db.Exec(text, "lost answer")), text)
		require.Equal(t, 1, armed.Fired())
	}
}

// The repetition shows the write without the catalog.
func TestOverloadedBuiltInWhileNoNodeAnswers(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	server := pgtest.Start(t, pgtest.Options{})
	drivertest.Control(t, server, "create table entries (way text)")
	drivertest.Control(t, server, "create function log(text, text) returns int language sql as 'insert into entries values ($1) returning 1'")
	db, proxy := throughProxy(t, server.DSN(), server.Addr())
	proxy.MustAdd(atSync("lost answer", faultproxy.CutReply, faultproxy.After))
	proxy.MustAdd(atSync("provolatile", faultproxy.CutReply, faultproxy.After))
	_, err := db.Exec("select log('a', $1)", "lost answer")
	require.Equal(t, driver.CommitSent, driver.OutcomeOf(err), "%v", err)
	require.Equal(t, "1", drivertest.Control(t, server, "select count(*) from entries"))
	drivertest.CheckIdle(t, db)
}

func TestOverloadedBuiltInIsNotHedged(t *testing.T) {
	t.Parallel()
	onWarmBed(t, nil, func(b readBed) {
		require.NoError(b, errorOnly(b.db.Exec("create table entries (id serial primary key); "+
			"create function log(text, text) returns int language sql as 'insert into entries default values returning 1'")))
		virtualtime.Sleep(100 * time.Millisecond)
		b.stall(50*time.Millisecond, b.nextNode())
		require.NoError(b, b.db.QueryRow("select log('kv', 'a')").Scan(new(int)))
		virtualtime.Sleep(time.Second)
		var rows int
		require.NoError(b, b.db.QueryRow("select count(*) from entries").Scan(&rows))
		require.Equal(b, 1, rows)
		require.EqualValues(b, 1, b.pool.Stats().Hedges.Sent, "the read was slow enough for a hedge")
		drivertest.CheckIdle(b, b.db)
	})
}

// The repetition is given up before the server could refuse it.
func TestOverloadedBuiltInWhoseRepetitionFails(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	server := pgtest.Start(t, pgtest.Options{})
	drivertest.Control(t, server, "create table entries (way text)")
	drivertest.Control(t, server, "create function log(text, text) returns int language sql as 'insert into entries values ($1) returning 1'")
	dsn, proxy := proxyTo(t, server.DSN(), server.Addr())
	drivertest.WithRealServers(t, func(t *testing.T, outside func(func() error)) { // the catalog has only half a second
		db := drivertest.OpenDSN(t, drivertest.WithParams(dsn, "retry_max_attempts=1"))
		require.NoError(t, db.Ping())
		for text, want := range map[string]driver.Outcome{"select log('a', $1)": driver.CommitSent, "select lower($1)": driver.DefinitelyAborted} {
			outside(func() error { loseResponse(proxy); return nil })
			_, err := db.Exec(text, lostValue)
			assert.Equal(t, want, driver.OutcomeOf(err), "%s: %v", text, err)
		}
	})
}

// No further attempt follows in a used session, and the catalog has never answered.
func TestOverloadedBuiltInWithoutAnotherAttempt(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	server := pgtest.Start(t, pgtest.Options{})
	drivertest.Control(t, server, "create table entries (way text)")
	drivertest.Control(t, server, "create function log(text, text) returns int language sql as 'insert into entries values ($1) returning 1'")
	db, proxy := throughProxy(t, server.DSN(), server.Addr())
	conn, err := db.Conn(t.Context())
	require.NoError(t, err)
	defer conn.Close()
	require.NoError(t, errorOnly(conn.ExecContext(t.Context(), "select 1")))
	proxy.MustAdd(atSync("lost answer", faultproxy.CutReply, faultproxy.After))
	proxy.MustAdd(atSync("provolatile", faultproxy.CutReply, faultproxy.After))
	_, err = conn.ExecContext(t.Context(), "select log('a', $1)", "lost answer")
	require.Equal(t, driver.CommitSent, driver.OutcomeOf(err), "%v", err)
}

// laterCalls are reads with the first version of PostgreSQL in which their function is built in.
var laterCalls = map[string]int{
	"select any_value(1)":         16,
	"select json_array(1)":        16,
	"select json_value('1', '$')": 17,
	"select * from json_table('1', '$' columns (n int path '$'))": 17,
	"select uuidv7()": 18,
}

func TestFunctionsOfLaterVersions(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		db := drivertest.OpenShared(t)
		var version int
		require.NoError(t, db.QueryRow("select current_setting('server_version_num')::int / 10000").Scan(&version))
		conn, err := drivertest.ClusterOf(t, db).Acquire(t.Context())
		require.NoError(t, err)
		defer conn.Release()
		for query, since := range laterCalls {
			check := func(err error) {
				assert.Equal(t, version >= since, err == nil, "%s: %v", query, err)
				assert.Equal(t, version >= since, conn.Explain().Class == "Read", query)
			}
			for range 2 { // the second time the statement is cached
				b := new(pgx.Batch)
				b.Queue(query)
				check(conn.SendBatch(t.Context(), b).Close())
				check(errorOnly(conn.Exec(t.Context(), query)))
			}
		}
	})
}

// A call of the application's own uuidv7 runs once, whether or not the server has one too.
func TestOwnFunctionWithALaterName(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	server := pgtest.Start(t, pgtest.Options{})
	drivertest.Control(t, server, "create table entries (way text)")
	drivertest.Control(t, server, "create function uuidv7(text, int) returns int language sql as 'insert into entries values ($1) returning 1'")
	db, proxy := throughProxy(t, server.DSN(), server.Addr())
	require.NoError(t, db.Ping())
	proxy.MustAdd(atSync("lost answer", faultproxy.CutReply, faultproxy.After))
	_, err := db.Exec("select uuidv7($1, 1)", "lost answer")
	assert.Equal(t, driver.CommitSent, driver.OutcomeOf(err), err)
	assert.Equal(t, "1", drivertest.Control(t, server, "select count(*) from entries"))
}

// A node that hasn't answered may be a writer of an older version.
func TestLaterFunctionWaitsForEveryNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim := drivertest.StartSim(t, simnode.Config{InMemory: true, ServerVersion: 16})
		restart := sim.Node(3).Kill()
		db := drivertest.OpenSim(t, sim, true)
		defer db.Close()
		conn, err := db.Conn(t.Context())
		require.NoError(t, err)
		defer conn.Close()
		class := func() string {
			virtualtime.Sleep(20 * time.Second)
			require.NoError(t, errorOnly(conn.ExecContext(t.Context(), "select any_value($1::int)", 1)))
			return drivertest.Explain(t, conn).Class
		}
		assert.Equal(t, []string{"Write", "Write"}, []string{class(), class()})
		restart()
		drivertest.WaitState(t, db, 2, health.Up)
		assert.Equal(t, "Read", class())
	})
}

// stringSyntaxes are session settings, each with two expressions. Under the default settings, the
// text between them seems to be a part of a string.
var stringSyntaxes = []struct{ setting, first, second string }{
	{"standard_conforming_strings=off", `'O\'Brien'`, `'D\'Arcy'`},
	{"client_encoding=SJIS", "E'\x95\x5c'", "1 /* ' */"}, // one character whose second byte is a backslash
	{"client_encoding=BIG5", "E'\xb3\x5c'", "1 /* ' */"},
	{"client_encoding=GB18030", "E'\xb1\x5c'", "1 /* ' */"},
	{"client_encoding=SHIFT_JIS_2004", "E'\x81\x5f\\'", "1 /* ' */"}, // the server converts the first two bytes to a backslash
}

func TestCommandsBetweenStrings(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	server := pgtest.Start(t, pgtest.Options{})
	runScript(t, server, "create table marks (id int)")
	id := 0
	insert := func() string {
		id++
		return fmt.Sprintf("insert into marks values (%d)", id)
	}
	written := func() string {
		return drivertest.Control(t, server, "select count(*) from marks where id = "+strconv.Itoa(id))
	}
	for _, syntax := range stringSyntaxes {
		t.Run(syntax.setting, func(t *testing.T) {
			db, proxy := throughProxy(t, drivertest.Patient(server.DSN()), server.Addr(), syntax.setting, "default_query_exec_mode=exec")
			between := func(commands string) string {
				return fmt.Sprintf("select %s; %s; select %s", syntax.first, commands, syntax.second)
			}

			proxy.MustAdd(atSync("into marks", faultproxy.CutReply, faultproxy.Before))
			_, err := db.Exec(fmt.Sprintf("with a as (select %s), w as (%s), b as (select %s) select 1", syntax.first, insert(), syntax.second))
			assert.Equal(t, driver.CommitSent, driver.OutcomeOf(err), "a lost write: %v", err)
			assert.Equal(t, "1", written(), "a lost write")

			_, err = db.Exec(between("begin; "+insert()+"; commit") + "; select 1 / 0")
			drivertest.RequireState(t, err, "22012")
			assert.Equal(t, driver.CommitSent, driver.OutcomeOf(err), "an error after COMMIT: %v", err)

			write := insert()
			err = driver.RunTx(t.Context(), db, nil, func(ctx context.Context, tx *sql.Tx) error {
				require.NoError(t, errorOnly(tx.ExecContext(ctx, write)))
				require.NoError(t, errorOnly(tx.ExecContext(ctx, between("commit and chain"))))
				return errorOnly(tx.ExecContext(ctx, raiseConflict))
			})
			assert.Equal(t, driver.CommitSent, driver.OutcomeOf(err), "COMMIT in RunTx: %v", err)
			assert.Equal(t, "1", written(), "COMMIT in RunTx")

			require.NoError(t, errorOnly(db.Exec(fmt.Sprintf("select %s, set_config($$work_mem$$, $$77kB$$, false), %s", syntax.first, syntax.second))))
			var workMem string
			require.NoError(t, db.QueryRow("show work_mem").Scan(&workMem))
			assert.NotEqual(t, "77kB", workMem, "the session is reset")
		})
	}
}

// Data that would be a command under other settings doesn't disturb a transaction.
func TestCommandInString(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		err := driver.RunTx(t.Context(), drivertest.OpenShared(t), nil, func(ctx context.Context, tx *sql.Tx) error {
			return errorOnly(tx.ExecContext(ctx, `select txid_current(), 'a\', '; commit; --'`))
		})
		require.NoError(t, err)
	})
}
