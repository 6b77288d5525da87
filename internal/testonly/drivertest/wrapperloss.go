package drivertest

import (
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
	"github.com/anywriter/anywriter/simnode"
)

// CheckLostSessions checks that a wrapper changes no result when a session loses its connection.
func (w Wrapper) CheckLostSessions(t *testing.T) {
	for name, check := range map[string]func(*testing.T, wrappedSim){
		"BEGIN as SQL":              checkTxAsSQL,
		"a lock":                    checkLostLock,
		"a sql.Tx":                  checkLostTx,
		"another caller":            checkCallerAfterTimeout,
		"an idle handle":            checkIdleHandle,
		"rows that were read ahead": checkOpenRows,
		"a column lastValue":        checkSequenceNames,
		"the lock of a function":    checkFunctionLock,
	} {
		t.Run(name, func(t *testing.T) { w.onSim(t, check) })
	}
}

// wrappedSim is a simulated node with a table t, and the driver behind a wrapper.
type wrappedSim struct {
	Wrapper
	sim *simnode.Sim
	// direct has no wrapper.
	direct *sql.DB
}

func (w Wrapper) onSim(t *testing.T, check func(*testing.T, wrappedSim)) {
	synctest.Test(t, func(t *testing.T) {
		sim := StartSim(t, simnode.Config{Nodes: 1, InMemory: true, Latency: 100 * time.Microsecond})
		s := wrappedSim{Wrapper: w, sim: sim, direct: OpenSim(t, sim, true)}
		t.Cleanup(func() { require.NoError(t, s.direct.Close()) })
		_, err := s.direct.Exec(`create table t (id serial, "lastValue" int)`)
		require.NoError(t, err)
		check(t, s)
	})
}

// connector returns a new connector without the wrapper, which the test's end closes.
func (s wrappedSim) connector(t *testing.T, params ...string) *driver.Connector {
	config := Config(t, WithParams(s.sim.DSN(), params...))
	config.DialFunc = s.sim.Dial
	connector := driver.NewConnector(config)
	t.Cleanup(func() { require.NoError(t, connector.Close()) })
	return connector
}

func (s wrappedSim) open(t *testing.T, params ...string) *sql.DB {
	return s.OpenDB(t, s.connector(t, params...).Connect)
}

// usedConn returns a sql.Conn that has run some statements. Its handle has had a checkout before.
func (s wrappedSim) usedConn(ctx context.Context, t *testing.T, texts ...string) *sql.Conn {
	db := s.open(t)
	_, err := db.Exec("select 1")
	require.NoError(t, err)
	conn, err := db.Conn(ctx)
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close() }) // a lost one may be closed already
	for _, text := range texts {
		_, err := conn.ExecContext(ctx, text)
		require.NoError(t, err, text)
	}
	return conn
}

// cut ends all connections, and lets some time pass.
func (s wrappedSim) cut(pause time.Duration) {
	s.sim.Node(1).Reset()
	virtualtime.Sleep(pause)
}

func (s wrappedSim) countRows(t *testing.T) (n int) {
	require.NoError(t, s.direct.QueryRow("select count(*) from t").Scan(&n))
	return n
}

const insertRow = "insert into t default values"

// cutPauses are a pause after which the driver trusts an idle connection, and one after which it doesn't.
func cutPauses() []time.Duration { return []time.Duration{10 * time.Millisecond, 5 * time.Second} }

func checkTxAsSQL(t *testing.T, s wrappedSim) {
	for _, pause := range cutPauses() {
		for _, conn := range []*sql.Conn{
			s.usedConn(t.Context(), t, "begin", insertRow),
			s.usedConn(t.Context(), t, "begin; "+insertRow),
			s.usedConn(t.Context(), t, "start transaction"),
			s.usedConn(driver.WithReadOnly(t.Context()), t, "begin", "select 1"),
		} {
			s.cut(pause)
			for _, text := range []string{insertRow, insertRow, "commit"} {
				_, err := conn.ExecContext(t.Context(), text)
				assert.Error(t, err, text)
			}
			require.Zero(t, s.countRows(t))
		}
	}
}

func checkLostLock(t *testing.T, s wrappedSim) {
	ctx := t.Context()
	for name, call := range map[string]func(*sql.Conn) error{
		"Exec": func(conn *sql.Conn) error {
			_, err := conn.ExecContext(ctx, insertRow)
			return err
		},
		"Query": func(conn *sql.Conn) error { return conn.QueryRowContext(ctx, insertRow+" returning id").Scan(new(int)) },
		"RunTx": func(conn *sql.Conn) error {
			return driver.RunTx(ctx, conn, nil, func(_ context.Context, tx *sql.Tx) error {
				_, err := tx.Exec(insertRow)
				return err
			})
		},
		"WithPgx": func(conn *sql.Conn) error {
			return driver.WithPgx(ctx, conn, func(pc *pgx.Conn) error {
				_, err := pc.Exec(ctx, insertRow)
				return err
			})
		},
	} {
		for _, pause := range cutPauses() {
			conn := s.usedConn(ctx, t, "select pg_advisory_lock(1)")
			s.cut(pause)
			_, err := conn.ExecContext(ctx, insertRow)
			require.Error(t, err, name)
			require.NotErrorIs(t, err, sqldriver.ErrBadConn, "the call that finds the loss")

			err = call(conn)
			require.ErrorIs(t, err, driver.ErrSessionLost, name)
			if s.IsValid {
				require.NotErrorIs(t, err, sqldriver.ErrBadConn, name)
			} else {
				require.ErrorIs(t, err, sqldriver.ErrBadConn, name)
				require.ErrorIs(t, conn.Close(), sql.ErrConnDone, name)
			}
			for range 3 {
				require.Error(t, call(conn), name)
			}
			require.Zero(t, s.countRows(t), name)
		}
	}
}

func checkLostTx(t *testing.T, s wrappedSim) {
	db := s.open(t)
	db.SetMaxOpenConns(1)
	for _, pause := range cutPauses() {
		tx, err := db.Begin()
		require.NoError(t, err)
		_, err = tx.Exec(insertRow)
		require.NoError(t, err)
		s.cut(pause)
		for range 4 {
			_, err = tx.Exec(insertRow)
			require.Error(t, err)
			require.NotErrorIs(t, err, sqldriver.ErrBadConn)
		}
		err = tx.Commit()
		require.Error(t, err)
		require.NotErrorIs(t, err, sqldriver.ErrBadConn)
		require.Zero(t, s.countRows(t))
	}
}

// nextCallers are the ways in which a caller of a DB can begin its checkout. Each inserts a row.
func nextCallers(db *sql.DB) map[string]func() error {
	return map[string]func() error{
		"Exec": func() error {
			_, err := db.Exec(insertRow)
			return err
		},
		"Query": func() error { return db.QueryRow(insertRow + " returning id").Scan(new(int)) },
		"Prepare": func() error {
			stmt, err := db.Prepare(insertRow + " returning 1")
			if err != nil {
				return err
			}
			defer stmt.Close()
			_, err = stmt.Exec()
			return err
		},
		"Begin": func() error {
			tx, err := db.Begin()
			if err != nil {
				return err
			}
			_, _ = tx.Exec(insertRow) // Commit reports its error
			return tx.Commit()
		},
	}
}

func checkCallerAfterTimeout(t *testing.T, s wrappedSim) {
	db := s.open(t)
	db.SetMaxOpenConns(1)
	callers := nextCallers(db)
	for name, call := range callers {
		_, err := db.Exec("select 1")
		require.NoError(t, err)
		ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
		_, err = db.ExecContext(ctx, "select pg_sleep(1)")
		cancel()
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.NotErrorIs(t, err, sqldriver.ErrBadConn)
		assert.NoError(t, db.Ping())
		assert.NoError(t, call(), name)
	}
	require.Equal(t, len(callers), s.countRows(t))
}

func checkIdleHandle(t *testing.T, s wrappedSim) {
	db := s.open(t)
	for _, pause := range []time.Duration{500 * time.Millisecond, 5 * time.Second} { // a probe has found the cut
		for name, call := range nextCallers(db) {
			_, err := db.Exec(insertRow)
			require.NoError(t, err)
			virtualtime.Sleep(400 * time.Millisecond) // the prober has a connection
			s.cut(pause)
			assert.NoError(t, call(), name)
		}
	}
}

func checkSequenceNames(t *testing.T, s wrappedSim) {
	db := s.open(t, "max_conns_per_node=2")
	var all sync.WaitGroup
	for range 20 {
		all.Go(func() { // ends with its statements
			conn, err := db.Conn(t.Context())
			if !assert.NoError(t, err) {
				return
			}
			defer conn.Close()
			for i := range 3 {
				_, err := conn.ExecContext(t.Context(), fmt.Sprintf(`insert into t ("lastValue") values (%d) -- not currval()`, i))
				assert.NoError(t, err)
			}
		})
	}
	all.Wait()
	require.Equal(t, 60, s.countRows(t))
}

// checkOpenRows checks that rows keep their connection, whose type map they use.
func checkOpenRows(t *testing.T, s wrappedSim) {
	connector := s.connector(t, "max_conns_per_node=1")
	db := s.OpenDB(t, connector.Connect)
	pool, err := connector.Cluster()
	require.NoError(t, err)
	conn, err := db.Conn(t.Context())
	require.NoError(t, err)
	rows, err := conn.QueryContext(t.Context(), insertRow+" returning id")
	require.NoError(t, err)
	require.NoError(t, conn.QueryRowContext(t.Context(), "select 1").Scan(new(int)))
	assert.EqualValues(t, 1, pool.Stat().AcquiredConns())
	require.NoError(t, rows.Close())
	require.NoError(t, conn.Close())
	assert.Zero(t, pool.Stat().AcquiredConns())
}

// checkFunctionLock has the very first checkout of a DB take a lock that no text shows.
func checkFunctionLock(t *testing.T, s wrappedSim) {
	_, err := s.direct.Exec("create function take_lock() returns void language sql as 'select pg_advisory_lock(1)'")
	require.NoError(t, err)
	reset := "session_reset=strict"
	if s.IsValid {
		reset = "session_reset=auto"
	}
	db := s.open(t, reset)
	conn, err := db.Conn(t.Context())
	require.NoError(t, err)
	defer conn.Close()
	_, err = conn.ExecContext(t.Context(), "select take_lock()")
	require.NoError(t, err)
	_, err = db.Exec("select 1")
	require.NoError(t, err)
	s.cut(time.Second)
	for range 3 {
		_, err = conn.ExecContext(t.Context(), insertRow)
		require.Error(t, err)
	}
}
