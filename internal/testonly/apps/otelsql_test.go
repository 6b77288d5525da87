package apps_test

import (
	"database/sql"
	"testing"
	"time"

	"github.com/XSAM/otelsql"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/attribute"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

// Spans come from otelsql, and the cluster is found behind it.
func TestOtelsql(t *testing.T) {
	dsn := start(t)
	spans := tracetest.NewSpanRecorder()
	provider := sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(spans))

	db, err := otelsql.Open("anywriter", dsn,
		otelsql.WithTracerProvider(provider), otelsql.WithAttributes(attribute.String("db.system", "postgresql")))

	require.NoError(t, err)
	defer func() { require.NoError(t, db.Close()) }()
	_, err = db.ExecContext(t.Context(), "create table spans (id int)")
	require.NoError(t, err)
	names := map[string]bool{}
	for _, span := range spans.Ended() {
		names[span.Name()] = true
	}
	require.Contains(t, names, "sql.conn.exec")
	c, err := driver.FromDB(db)
	require.NoError(t, err)
	require.Len(t, c.Stats().Nodes, 1)
}

// A setting on the DB may be the wrapper's own, so it isn't refused. But it must not be repeated in the pooler's session.
func TestOtelsqlBehindPgBouncerLeavesNoSetting(t *testing.T) {
	b := pgtest.Start(t, pgtest.Options{}).Bouncer(t, pgtest.BouncerOptions{
		Settings:     map[string]string{"pool_mode": "transaction", "default_pool_size": "1"},
		ConnectQuery: "set lock_timeout = 900",
	})
	db, err := otelsql.Open("anywriter", b.DSN()+"&max_conns_per_node=1")
	require.NoError(t, err)
	defer func() { require.NoError(t, db.Close()) }()
	neighbour, err := sql.Open("anywriter", b.DSN())
	require.NoError(t, err)
	defer func() { require.NoError(t, neighbour.Close()) }()
	isClean := func(db *sql.DB) bool {
		var state string
		err := db.QueryRow("select current_setting('search_path') || current_user || current_setting('lock_timeout')").Scan(&state)
		return err == nil && state == `"$user", publicpostgres900ms`
	}
	for _, text := range []string{"set search_path = other", "set role pg_monitor"} {
		_, err = db.Exec(text)
		require.NoError(t, err, text)
		require.Eventually(t, func() bool { return isClean(db) }, 20*time.Second, 10*time.Millisecond, text) // the reset runs in the background
		for range 3 {
			require.True(t, isClean(db), text)
			require.True(t, isClean(neighbour), text)
		}
	}
}

// Without an error, the query would run as the login's role, and see the rows of all tenants.
func TestQueryAfterARoleFailsBehindOtelsql(t *testing.T) {
	db, err := otelsql.Open("anywriter", start(t))
	require.NoError(t, err)
	defer func() { require.NoError(t, db.Close()) }()
	for _, text := range []string{"set role pg_monitor", "set app.tenant = 'a'"} {
		_, err = db.Exec(text)
		require.NoError(t, err, text)
		err = db.QueryRow("select 1").Scan(new(int))
		require.ErrorContains(t, err, "make it on the sql.Conn", text)
		require.Equal(t, driver.NotSent, driver.OutcomeOf(err))
		require.NoError(t, db.QueryRow("select 1").Scan(new(int)), text)
	}
}
