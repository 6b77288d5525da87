package driver_test

import (
	"bytes"
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
	"errors"
	"io"
	"runtime/debug"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/simnode"
)

func TestTransactionOptions(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		db := drivertest.OpenShared(t)
		ctx := context.Background()
		for level, want := range map[sql.IsolationLevel]string{
			sql.LevelDefault: "read committed", sql.LevelReadUncommitted: "read uncommitted",
			sql.LevelReadCommitted: "read committed", sql.LevelRepeatableRead: "repeatable read",
			sql.LevelSnapshot: "repeatable read", sql.LevelSerializable: "serializable",
		} {
			for range 2 { // first with Parse in the same flush as BEGIN, then with the cached statement
				tx, err := db.BeginTx(ctx, &sql.TxOptions{Isolation: level, ReadOnly: true})
				require.NoError(t, err)
				var got, ro string
				require.NoError(t, tx.QueryRow("select current_setting('transaction_isolation'), current_setting('transaction_read_only')").
					Scan(&got, &ro))
				require.Equal(t, []string{want, "on"}, []string{got, ro})
				require.NoError(t, tx.Commit())
			}
		}
		_, err := db.BeginTx(ctx, &sql.TxOptions{Isolation: sql.LevelLinearizable})
		require.ErrorContains(t, err, "serializable", "the error says what is known")
		drivertest.CheckIdle(t, db)
	})
}

func TestRawLikeStdlib(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		db := drivertest.OpenShared(t)
		conn, err := db.Conn(context.Background())
		require.NoError(t, err)
		defer conn.Close()
		require.NoError(t, conn.Raw(func(dc any) error {
			pc := dc.(interface{ Conn() *pgx.Conn }).Conn()
			return pc.Ping(context.Background())
		}))
	})
}

func TestNoOpenRowsTwice(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		db := drivertest.OpenShared(t)
		conn, err := db.Conn(context.Background())
		require.NoError(t, err)
		defer conn.Close()
		rows, err := conn.QueryContext(context.Background(), "select generate_series(1, 3)")
		require.NoError(t, err)
		require.True(t, rows.Next())
		_, err = conn.ExecContext(context.Background(), "select 1")
		require.ErrorContains(t, err, "rows")
		require.NoError(t, rows.Close())
		_, err = conn.ExecContext(context.Background(), "select 1")
		require.NoError(t, err)
	})
}

func TestNamedArgsAndOptions(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		db := drivertest.OpenShared(t)
		var n int
		require.NoError(t, db.QueryRow("select @a::int + @b::int", pgx.NamedArgs{"a": 1, "b": 2}).Scan(&n))
		require.Equal(t, 3, n)
		require.NoError(t, db.QueryRow("select $1::int", pgx.QueryExecModeExec, 4).Scan(&n))
		require.Equal(t, 4, n)
		_, err := db.Exec("select $1::int")
		require.ErrorContains(t, err, "expected 1 arguments, got 0")
		_, err = db.Exec("select $1::int", 1, 2)
		require.ErrorContains(t, err, "expected 1 arguments, got 2")
		drivertest.CheckIdle(t, db)
	})
}

func TestClosedDB(t *testing.T) {
	drivertest.CheckGoroutines(t)
	drivertest.WithShared(t, func(t *testing.T) {
		db := drivertest.OpenShared(t)
		c := drivertest.ClusterOf(t, db)
		rows, err := db.Query("select generate_series(1, 100000)")
		require.NoError(t, err)
		require.NoError(t, db.Close())
		_, err = db.Exec("select 1")
		require.ErrorContains(t, err, "closed")
		require.NoError(t, rows.Close())
		c.Close() // waits for the end of what Close of the DB left running
		require.Zero(t, c.Leases())
		for _, n := range c.Stats().Nodes {
			require.Zero(t, n.Sockets)
			require.Zero(t, n.InFlight)
		}
		_, err = driver.FromDB(drivertest.OpenPgx(t))
		require.ErrorContains(t, err, "wasn't opened")
	})
}

// TestIsolationLevels: what PostgreSQL doesn't know is refused before anything is
// sent.
func TestIsolationLevels(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		db := drivertest.OpenShared(t)
		_, err := db.BeginTx(t.Context(), &sql.TxOptions{Isolation: sql.LevelLinearizable})
		require.ErrorContains(t, err, "Linearizable isn't supported")
		require.ErrorContains(t, err, "serializable")
		require.Equal(t, driver.NotSent, driver.OutcomeOf(err))
	})
}

// The handles of this driver rely on the calls with which database/sql begins and ends a checkout,
// which isn't documented. The canary records the calls that a do-nothing
// driver gets, for each way in which a checkout can end, so that a Go release
// that changes these calls is noticed here and not in production.
func TestCheckoutCallsOfDatabaseSQL(t *testing.T) {
	ctx := context.Background()
	cases := []struct {
		name string
		use  func(t *testing.T, db *sql.DB)
		want []string
	}{
		{"two statements", func(t *testing.T, db *sql.DB) {
			_, _ = db.ExecContext(ctx, "x")
			_, _ = db.ExecContext(ctx, "x")
		}, []string{"exec", "valid", "reset", "exec", "valid"}},
		{"rows", func(t *testing.T, db *sql.DB) {
			rows, err := db.QueryContext(ctx, "x")
			require.NoError(t, err)
			rows.Close()
		}, []string{"query", "rows.close", "valid"}},
		{"transaction", func(t *testing.T, db *sql.DB) {
			tx, err := db.BeginTx(ctx, nil)
			require.NoError(t, err)
			_, _ = tx.ExecContext(ctx, "x")
			require.NoError(t, tx.Commit())
		}, []string{"begin", "exec", "commit", "valid"}},
		{"conn with a transaction inside", func(t *testing.T, db *sql.DB) {
			conn, err := db.Conn(ctx)
			require.NoError(t, err)
			_, _ = conn.ExecContext(ctx, "x")
			tx, err := conn.BeginTx(ctx, nil)
			require.NoError(t, err)
			require.NoError(t, tx.Rollback())
			_, _ = conn.ExecContext(ctx, "x")
			require.NoError(t, conn.Close())
		}, []string{"exec", "begin", "rollback", "exec", "valid"}},
		{"raw that panics", func(t *testing.T, db *sql.DB) {
			conn, err := db.Conn(ctx)
			require.NoError(t, err)
			require.Panics(t, func() { _ = conn.Raw(func(any) error { panic("raw") }) })
		}, []string{"close"}},
		{"error ErrBadConn", func(t *testing.T, db *sql.DB) {
			conn, err := db.Conn(ctx)
			require.NoError(t, err)
			_ = conn.Raw(func(any) error { return sqldriver.ErrBadConn })
		}, []string{"close"}},
		{"idle handle dropped", func(t *testing.T, db *sql.DB) {
			_, _ = db.ExecContext(ctx, "x")
			db.SetMaxIdleConns(-1)
		}, []string{"exec", "valid", "close"}},
		{"expired at return", func(t *testing.T, db *sql.DB) {
			db.SetConnMaxLifetime(1)
			_, _ = db.ExecContext(ctx, "x")
		}, []string{"exec", "valid", "close"}},
		{"DB closed in the middle", func(t *testing.T, db *sql.DB) {
			conn, err := db.Conn(ctx)
			require.NoError(t, err)
			require.NoError(t, db.Close())
			require.NoError(t, conn.Close())
		}, []string{"connector.close", "valid", "close"}},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			rec := &recorder{}
			db := sql.OpenDB(rec)
			c.use(t, db)
			require.Equal(t, c.want, rec.calls())
			require.NoError(t, db.Close())
		})
	}
}

// recorder is a driver that does nothing and writes down what it is asked.
type recorder struct {
	mu  sync.Mutex
	log []string
}

func (r *recorder) add(what string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.log = append(r.log, what)
}

func (r *recorder) calls() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return append([]string(nil), r.log...)
}

func (r *recorder) Connect(context.Context) (sqldriver.Conn, error) { return &recordedConn{r}, nil }
func (r *recorder) Driver() sqldriver.Driver                        { return nil }
func (r *recorder) Close() error                                    { r.add("connector.close"); return nil }

type recordedConn struct{ r *recorder }

func (c *recordedConn) Prepare(string) (sqldriver.Stmt, error) { return nil, errors.ErrUnsupported }
func (c *recordedConn) Close() error                           { c.r.add("close"); return nil }
func (c *recordedConn) Begin() (sqldriver.Tx, error)           { return nil, errors.ErrUnsupported }
func (c *recordedConn) ResetSession(context.Context) error     { c.r.add("reset"); return nil }
func (c *recordedConn) IsValid() bool                          { c.r.add("valid"); return true }

func (c *recordedConn) Commit() error { c.r.add("commit"); return nil }

func (c *recordedConn) Rollback() error                             { c.r.add("rollback"); return nil }
func (c *recordedConn) CheckNamedValue(*sqldriver.NamedValue) error { return nil }

func (c *recordedConn) BeginTx(context.Context, sqldriver.TxOptions) (sqldriver.Tx, error) {
	c.r.add("begin")
	return c, nil
}

func (c *recordedConn) ExecContext(context.Context, string, []sqldriver.NamedValue) (sqldriver.Result, error) {
	c.r.add("exec")
	return sqldriver.RowsAffected(0), nil
}

func (c *recordedConn) QueryContext(context.Context, string, []sqldriver.NamedValue) (sqldriver.Rows, error) {
	c.r.add("query")
	return recordedRows{c.r}, nil
}

type recordedRows struct{ r *recorder }

func (recordedRows) Columns() []string            { return nil }
func (recordedRows) Next([]sqldriver.Value) error { return io.EOF }
func (r recordedRows) Close() error               { r.r.add("rows.close"); return nil }

// bulk copies three rows and inserts two more in a batch.
func bulk(ctx context.Context, pc *pgx.Conn) error {
	n, err := pc.CopyFrom(ctx, pgx.Identifier{"bulk"}, []string{"id", "v"}, pgx.CopyFromRows([][]any{{1, "a"}, {2, "b"}, {3, "c"}}))
	if err != nil {
		return err
	}
	if n != 3 {
		return errors.New("CopyFrom miscounted")
	}
	var batch pgx.Batch
	batch.Queue("insert into bulk values ($1, $2)", 4, "d")
	batch.Queue("insert into bulk values ($1, $2)", 5, "e")
	var count int
	batch.Queue("select count(*) from bulk").QueryRow(func(row pgx.Row) error { return row.Scan(&count) })
	if err := pc.SendBatch(ctx, &batch).Close(); err != nil {
		return err
	}
	if count != 5 {
		return errors.New("the batch doesn't see its own rows")
	}
	return nil
}

// TestBulkThroughRaw uses CopyFrom and SendBatch outside a transaction, and as
// the first thing inside one, whose BEGIN is sent before.
func TestBulkThroughRaw(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		db := drivertest.OpenShared(t)
		other := drivertest.OpenPgx(t)
		_, err := db.Exec("drop table if exists bulk; create table bulk (id int primary key, v text)")
		require.NoError(t, err)
		rows := func() (n int) {
			require.NoError(t, other.QueryRow("select count(*) from bulk").Scan(&n))
			return n
		}
		ctx := t.Context()
		conn, err := db.Conn(ctx)
		require.NoError(t, err)
		defer conn.Close()
		work := func(pc *pgx.Conn) error { return bulk(ctx, pc) }

		require.NoError(t, drivertest.WithPgx(t, conn, work))
		require.Equal(t, 5, rows())
		_, err = other.Exec("delete from bulk")
		require.NoError(t, err)

		for _, commit := range []bool{false, true} {
			tx, err := conn.BeginTx(ctx, nil)
			require.NoError(t, err)
			require.NoError(t, drivertest.WithPgx(t, conn, work))
			require.Zero(t, rows(), "nothing is visible before the commit")
			_, err = tx.Exec("insert into bulk values (6, 'f')")
			require.NoError(t, err)
			if !commit {
				require.NoError(t, tx.Rollback())
				require.Zero(t, rows())
				continue
			}
			require.NoError(t, tx.Commit())
			require.Equal(t, 6, rows())
		}

		// What fails through Raw fails the transaction.
		tx, err := conn.BeginTx(ctx, nil)
		require.NoError(t, err)
		_, err = tx.Exec("insert into bulk values (7, 'g')")
		require.NoError(t, err)
		require.ErrorContains(t, drivertest.WithPgx(t, conn, work), "23505")
		require.ErrorIs(t, tx.Commit(), driver.ErrTxAborted)
		require.Equal(t, 6, rows())
		require.NoError(t, conn.Close())
		drivertest.CheckIdle(t, db)
	})
}

type panicking struct{}

func (panicking) Value() (sqldriver.Value, error) { panic("valuer") }

func TestPanickingValuer(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		db := drivertest.OpenShared(t, "max_conns_per_node=2")
		db.SetMaxOpenConns(2)
		for _, mode := range []string{"", "cache_describe", "describe_exec", "exec", "simple_protocol"} {
			if mode != "" {
				db = drivertest.OpenShared(t, "default_query_exec_mode="+mode)
			}
			for range 3 {
				_, err := db.Exec("select $1::text", panicking{})
				require.ErrorContains(t, err, "valuer", mode)
				require.Equal(t, driver.NotSent, driver.OutcomeOf(err))
				_, err = db.Query("select $1::text", panicking{})
				require.ErrorContains(t, err, "valuer", mode)
				stmt, err := db.Prepare("select $1::text")
				require.NoError(t, err)
				_, err = stmt.Query(panicking{})
				require.ErrorContains(t, err, "valuer", mode)
				require.NoError(t, stmt.Close())
				tx, err := db.Begin()
				require.NoError(t, err)
				_, err = tx.Exec("select $1::text", panicking{})
				require.ErrorContains(t, err, "valuer", mode)
				require.NoError(t, tx.Rollback())
			}
			drivertest.CheckIdle(t, db)
		}
	})
}

// explosive is a context that panics when it is asked by the driver, and not by
// database/sql, while it is armed.
type explosive struct {
	context.Context
	armed *bool
}

func (e explosive) Done() <-chan struct{} {
	if *e.armed && bytes.Contains(debug.Stack(), []byte("pgconn")) {
		panic("context")
	}
	return e.Context.Done()
}

// Panics in code of the application come back as errors, or go on, or are logged
// (those of a listener), and leave neither a lease nor a handle behind: where database/sql doesn't guard itself
// (BeginTx, Commit, Ping, Query) a panic that gets through would.
func TestPanicsOfTheApplication(t *testing.T) {
	drivertest.SharedDSN(t)
	drivertest.CheckGoroutines(t)
	drivertest.WithShared(t, func(t *testing.T) {
		db := drivertest.OpenShared(t, "max_conns_per_node=2")
		db.SetMaxOpenConns(2)
		var panicked *cluster.PanicError
		for range 4 {
			armed := false
			ctx, cancel := context.WithCancel(context.Background())
			tx, err := db.BeginTx(explosive{ctx, &armed}, nil)
			require.NoError(t, err)
			_, err = tx.Exec("select 1")
			require.NoError(t, err)
			armed = true
			err = tx.Commit()
			require.ErrorAs(t, err, &panicked)
			require.ErrorContains(t, err, "committing")
			_, err = db.QueryContext(explosive{ctx, &armed}, "select 1")
			require.ErrorAs(t, err, &panicked)
			_, err = db.ExecContext(explosive{ctx, &armed}, "select 1")
			require.ErrorAs(t, err, &panicked)
			cancel()
			drivertest.CheckIdle(t, db)
		}
		config, err := driver.ParseConfig(drivertest.Patient(drivertest.SharedDSN(t)))
		require.NoError(t, err)
		config.Events.Picked = func(string) { panic("listener") }
		listening := sql.OpenDB(driver.NewConnector(config))
		defer listening.Close()
		listening.SetMaxOpenConns(2)
		for range 4 {
			require.NoError(t, listening.Ping(), "a listener's panic is nobody else's")
			var one int
			require.NoError(t, listening.QueryRow("select 1").Scan(&one))
			_, err = listening.Exec("select 1")
			require.NoError(t, err)
			drivertest.CheckIdle(t, listening)
		}
		require.NoError(t, db.Close())
	})
}

// TestSequenceStateAfterYield has a handle that must yield its server connection after each write.
// Only a statement that calls currval or lastval may fail for that.
func TestSequenceStateAfterYield(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim := drivertest.StartSim(t, simnode.Config{Nodes: 1, InMemory: true})
		cfg := drivertest.Config(t, drivertest.WithParams(sim.DSN(), "max_conns_per_node=1"))
		cfg.DialFunc = sim.Dial
		db := sql.OpenDB(wrap(driver.NewConnector(cfg), forwardsAll&^(forwardsValid|forwardsReset)))
		defer func() { require.NoError(t, db.Close()) }()
		db.SetMaxOpenConns(1)
		_, err := db.Exec("create table gauges (id serial, lastValue int, currval text)")
		require.NoError(t, err)

		for _, text := range []string{
			"insert into gauges (lastValue) values (1)",
			"insert into gauges (currval) values ('lastval()')",
			"select currval from gauges -- not lastval()",
			"do $$ begin update gauges set lastValue = 2; end $$",
		} {
			_, err := db.Exec(text)
			assert.NoError(t, err, text)
		}
		for _, text := range []string{
			"select LastVal ()",
			"select pg_catalog.currval('gauges_id_seq')",
			"do $$ begin perform lastval(); end $$",
		} {
			_, err := db.Exec("insert into gauges default values")
			require.NoError(t, err)
			_, err = db.Exec(text)
			assert.ErrorIs(t, err, driver.ErrSessionLost, text)
		}
	})
}
