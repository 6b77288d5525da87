package drivertest

import (
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

// tokenRole is a role whose password changes, like an IAM token that expires.
type tokenRole struct {
	server *pgtest.Server
	name   string

	mu    sync.Mutex
	token int
}

// expire changes the password and ends the role's sessions.
func (r *tokenRole) expire(t *testing.T) {
	r.mu.Lock()
	r.token++
	token := r.token
	r.mu.Unlock()
	Control(t, r.server, fmt.Sprintf("alter role %s password 'token%d'", r.name, token))
	Control(t, r.server, fmt.Sprintf("select count(pg_terminate_backend(pid, 20000)) from pg_stat_activity where usename = '%s'", r.name))
}

// dsn returns a data source name with the present password.
func (r *tokenRole) dsn() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return Patient(fmt.Sprintf("postgres://%s:token%d@%s/postgres?sslmode=disable", r.name, r.token, r.server.Addr()))
}

// CheckTokens checks that Connect is called again when the password of its handle is refused. The
// server must ask for passwords.
func (w Wrapper) CheckTokens(t *testing.T, server *pgtest.Server) {
	longtest.SkipBelow(t, longtest.Full)
	for name, check := range map[string]func(*testing.T, Wrapper, *tokenRole){
		"fresh":        checkFreshToken,
		"cached":       checkCachedToken,
		"idle_handles": checkTokenOfIdleHandles,
		"in_tx":        checkTokenInTx,
		"raised":       checkRaisedRefusal,
		"never_new":    checkWrongPassword,
	} {
		t.Run(name, func(t *testing.T) {
			role := &tokenRole{server: server, name: name}
			Control(t, server, "drop role if exists "+name)
			Control(t, server, "create role "+name+" login password 'token0'")
			check(t, w, role)
		})
	}
}

func (r *tokenRole) open(context.Context) (sqldriver.Conn, error) {
	return driver.Driver{}.Open(r.dsn())
}

func selectOne(db *sql.DB) error { return db.QueryRow("select 1").Scan(new(int)) }

func selectOneOnConn(db *sql.DB) error {
	conn, err := db.Conn(context.Background())
	if err != nil {
		return err
	}
	return errors.Join(conn.QueryRowContext(context.Background(), "select 1").Scan(new(int)), conn.Close())
}

func selectOneInTx(db *sql.DB) error {
	tx, err := db.Begin()
	if err != nil {
		return err
	}
	_, _ = tx.Exec("select 1") // Commit reports its error
	return tx.Commit()
}

func checkFreshToken(t *testing.T, w Wrapper, role *tokenRole) {
	db := w.OpenDB(t, role.open)
	require.NoError(t, selectOne(db))
	calls := []func(*sql.DB) error{selectOne}
	if w.ResetSession { // database/sql repeats these on another handle only if that method fails
		calls = append(calls, (*sql.DB).Ping, selectOneOnConn)
	}
	for _, call := range calls {
		role.expire(t)
		require.NoError(t, call(db))
		require.NoError(t, selectOne(db))
	}
}

// checkTokenOfIdleHandles checks that a call doesn't wait for the connections that idle handles
// keep behind a wrapper without IsValid.
func checkTokenOfIdleHandles(t *testing.T, w Wrapper, role *tokenRole) {
	db := w.OpenDB(t, role.open)
	first, err := db.Conn(t.Context())
	require.NoError(t, err)
	require.NoError(t, first.QueryRowContext(t.Context(), "select 1").Scan(new(int)))
	require.NoError(t, selectOne(db))
	require.NoError(t, first.Close())
	pool := ClusterOf(t, db)
	role.expire(t)

	var attempts atomic.Int64
	stop := pool.Listen(cluster.EventListener{Attempted: func(context.Context, cluster.AttemptEvent) { attempts.Add(1) }})
	defer stop()
	require.NoError(t, selectOne(db))
	if w.ResetSession {
		require.Zero(t, attempts.Load(), "ResetSession has found the refusal")
	}
}

// checkCachedToken has a wrapper that gets a new token only if Open fails.
func checkCachedToken(t *testing.T, w Wrapper, role *tokenRole) {
	cached := role.dsn()
	db := w.OpenDB(t, func(context.Context) (sqldriver.Conn, error) {
		conn, err := driver.Driver{}.Open(cached)
		if err == nil {
			return conn, nil
		}
		RequireState(t, err, "28P01")
		require.NotErrorIs(t, err, sqldriver.ErrBadConn)
		cached = role.dsn()
		return driver.Driver{}.Open(cached)
	})
	role.expire(t)
	require.NoError(t, selectOne(db), "the handle's first call")
	role.expire(t)
	require.NoError(t, selectOne(db))
}

// checkTokenInTx runs only transactions, whose statements database/sql doesn't repeat.
func checkTokenInTx(t *testing.T, w Wrapper, role *tokenRole) {
	db := w.OpenDB(t, role.open)
	require.NoError(t, selectOneInTx(db))
	for range 2 {
		role.expire(t)
		require.NoError(t, selectOneInTx(db))
	}

	tx, err := db.Begin()
	require.NoError(t, err)
	role.expire(t)
	_, err = tx.Exec("select 1")
	require.Error(t, err)
	require.NotErrorIs(t, err, sqldriver.ErrBadConn)
	require.NoError(t, tx.Rollback())
	require.NoError(t, selectOneInTx(db))
}

// checkRaisedRefusal has a statement fail with the code of a refused login, after it was sent.
func checkRaisedRefusal(t *testing.T, w Wrapper, role *tokenRole) {
	connects := 0
	db := w.OpenDB(t, func(ctx context.Context) (sqldriver.Conn, error) {
		connects++
		return role.open(ctx)
	})
	for range 2 {
		_, err := db.Exec("do $$ begin raise sqlstate '28P01'; end $$")
		RequireState(t, err, "28P01")
		require.NotErrorIs(t, err, sqldriver.ErrBadConn)
	}
	require.Equal(t, 1, connects)
}

// checkWrongPassword has a wrapper that never gets another password.
func checkWrongPassword(t *testing.T, w Wrapper, role *tokenRole) {
	dsn := role.dsn()
	db := w.OpenDB(t, func(context.Context) (sqldriver.Conn, error) { return driver.Driver{}.Open(dsn) })
	role.expire(t)
	for range 3 {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		_, err := db.ExecContext(ctx, "select 1")
		cancel()
		RequireState(t, err, "28P01")
		require.NotContains(t, err.Error(), "token0")
	}
	Control(t, role.server, fmt.Sprintf("alter role %s password 'token0'", role.name))
	require.NoError(t, selectOne(db))
}
