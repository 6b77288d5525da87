package simnode_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/friend"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/hook"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
)

func verifying(t *testing.T, name string) *tls.Config {
	roots := x509.NewCertPool()
	require.True(t, roots.AppendCertsFromPEM(simnode.RootCertificate()))
	return &tls.Config{RootCAs: roots, ServerName: name}
}

// logInToDSQL connects to node 1 with TLS, on TCP if the cluster has listeners.
func logInToDSQL(t *testing.T, sim *simnode.Sim, change func(*pgx.ConnConfig)) (*pgx.Conn, error) {
	cfg, err := pgx.ParseConfig(sim.DSN())
	require.NoError(t, err)
	if cfg.TLSConfig == nil {
		cfg.DialFunc = sim.Dial
	}
	cfg.TLSConfig, cfg.Fallbacks = verifying(t, "127.0.0.1"), nil
	if change != nil {
		change(cfg)
	}
	conn, err := pgx.ConnectConfig(t.Context(), cfg)
	if err == nil {
		t.Cleanup(func() { _ = conn.Close(context.Background()) })
	}
	return conn, err
}

func mustLogInToDSQL(t *testing.T, sim *simnode.Sim) *pgx.Conn {
	conn, err := logInToDSQL(t, sim, nil)
	require.NoError(t, err)
	return conn
}

func TestDSQLLogin(t *testing.T) {
	sim := simbed.Start(t, simnode.Config{DSQL: true, Nodes: 1})
	admin, err := pgx.Connect(t.Context(), sim.DSN())
	require.NoError(t, err)
	defer admin.Close(t.Context())
	require.Equal(t, "admin", simbed.Value(t, admin, "select current_user"))
	for _, sql := range []string{
		"create role nologin", "create role unmapped login", "create role app login",
		"aws iam grant nologin to 'arn:aws:iam::123456789012:role/app'", "aws iam grant app to 'arn:aws:iam::123456789012:role/app'",
	} {
		simbed.Exec(t, admin, sql)
	}
	token := "localhost/?X-Amz-Expires=900&X-Amz-Date=" + time.Now().UTC().Format("20060102T150405Z")
	for name, c := range map[string]struct {
		change func(*pgx.ConnConfig)
		code   string
	}{
		"localhost":       {func(c *pgx.ConnConfig) { c.TLSConfig.ServerName = "localhost" }, ""},
		"::1":             {func(c *pgx.ConnConfig) { c.TLSConfig.ServerName = "::1" }, ""},
		"direct":          {func(c *pgx.ConnConfig) { c.SSLNegotiation, c.TLSConfig.NextProtos = "direct", []string{"postgresql"} }, ""},
		"direct, no ALPN": {func(c *pgx.ConnConfig) { c.SSLNegotiation = "direct" }, "08P01"},
		"plain":           {func(c *pgx.ConnConfig) { c.TLSConfig = nil }, "08P01"},
		"plain in memory": {func(c *pgx.ConnConfig) { c.TLSConfig, c.DialFunc = nil, sim.Dial }, ""},
		"no password":     {func(c *pgx.ConnConfig) { c.Password = "" }, ""},
		"token":           {func(c *pgx.ConnConfig) { c.Password = token }, ""},
		"cluster ID":      {func(c *pgx.ConnConfig) { c.RuntimeParams["options"] = "-c amzn-cluster-id=abc" }, ""},
		"other database":  {func(c *pgx.ConnConfig) { c.Database = "template1" }, "55000"},
		"postgres":        {func(c *pgx.ConnConfig) { c.User = "postgres" }, "28000"},
		"unknown role":    {func(c *pgx.ConnConfig) { c.User = "unknown" }, "28000"},
		"mapped":          {func(c *pgx.ConnConfig) { c.User = "app" }, ""},
		"not mapped":      {func(c *pgx.ConnConfig) { c.User = "unmapped" }, "28000"},
		"without LOGIN":   {func(c *pgx.ConnConfig) { c.User = "nologin" }, "28000"},
	} {
		_, err := logInToDSQL(t, sim, c.change)
		require.Equal(t, c.code, simbed.SQLState(err), name)
	}
	require.NoError(t, sim.AdvanceClock(16*time.Minute))
	_, err = logInToDSQL(t, sim, func(c *pgx.ConnConfig) { c.Password = token })
	simbed.ServerError(t, err, "08006")

	simbed.Exec(t, admin, "select length($1)", strings.Repeat("x", 1<<20))
	simbed.Fails(t, admin, "08P01", "select length($1)", strings.Repeat("x", 10<<20))
	require.True(t, admin.IsClosed())
}

func TestDSQLsDSNIgnoresTheUsersOwnAuthority(t *testing.T) {
	t.Setenv("PGSSLROOTCERT", "system")
	conn, err := pgx.Connect(t.Context(), simbed.Start(t, simnode.Config{DSQL: true, Nodes: 1}).DSN())
	require.NoError(t, err)
	require.NoError(t, conn.Close(t.Context()))
}

func TestDSQLTakesCancelRequestsWithAndWithoutTLS(t *testing.T) {
	sim := simbed.Start(t, simnode.Config{DSQL: true, Nodes: 1})
	conn, running := mustLogInToDSQL(t, sim), make(chan struct{}, 1)
	sim.Intercept(hook.Set{Before: func(context.Context, hook.Statement) hook.Action {
		running <- struct{}{}
		return hook.Action{}
	}})
	request, err := (&pgproto3.CancelRequest{ProcessID: conn.PgConn().PID(), SecretKey: conn.PgConn().SecretKey()}).Encode(nil)
	require.NoError(t, err)
	for _, encrypted := range []bool{false, true} {
		result := conn.PgConn().Exec(t.Context(), "select pg_sleep(60)")
		<-running
		socket, err := net.Dial("tcp", sim.Node(1).Addr())
		require.NoError(t, err)
		if encrypted {
			cfg := verifying(t, "localhost")
			cfg.NextProtos = []string{"postgresql"}
			socket = tls.Client(socket, cfg)
		}
		_, err = socket.Write(request)
		require.NoError(t, err)
		simbed.ServerError(t, result.Close(), "57014")
		_ = socket.Close()
	}
}

func TestDSQLEndsAConnectionAfterAnHourButNotInATransaction(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	synctest.Test(t, func(t *testing.T) {
		sim := simbed.Start(t, simnode.Config{DSQL: true, Nodes: 1, InMemory: true})
		idle, busy := mustLogInToDSQL(t, sim), mustLogInToDSQL(t, sim)
		virtualtime.Sleep(time.Hour - time.Second)
		simbed.Exec(t, idle, "select 1")
		simbed.Exec(t, busy, "begin")
		virtualtime.Sleep(2 * time.Second)
		simbed.Exec(t, busy, "select 1")
		simbed.Exec(t, busy, "commit")
		for _, conn := range []*pgx.Conn{idle, busy} {
			_, err := conn.PgConn().ReceiveMessage(t.Context())
			simbed.ServerError(t, err, "57P01")
		}
	})
}

func TestDSQLFaultsPassThroughTLS(t *testing.T) {
	simbed.Virtual(t, simnode.Config{DSQL: true}, func(t *testing.T, sim *simnode.Sim) {
		must := func(undo simnode.Undo, err error) simnode.Undo {
			require.NoError(t, err)
			return undo
		}
		conn := mustLogInToDSQL(t, sim)
		must(sim.DropCommitReply(simnode.AfterCommit, 1))
		_, err := conn.Exec(t.Context(), "update t set n = 1")
		require.Error(t, err)
		require.Empty(t, simbed.CodeOf(err))
		conn = mustLogInToDSQL(t, sim)
		require.Equal(t, 1, simbed.Ask(t, conn, "select n from t"))

		must(sim.CutWithin(simnode.Statements("%generate_series%"), 2, 1))
		rows, seen := conn.PgConn().ExecParams(t.Context(), "select generate_series(1, 5)", nil, nil, nil, nil), 0
		for rows.NextRow() {
			seen++
		}
		_, err = rows.Close()
		require.Error(t, err)
		require.Equal(t, 2, seen)

		conn = mustLogInToDSQL(t, sim)
		undo, began := must(sim.SetLatency(simnode.AtClients(), simnode.AtNode(1), time.Second, 0)), time.Now()
		simbed.Exec(t, conn, "select pg_sleep(1)")
		require.GreaterOrEqual(t, time.Since(began), 2*time.Second)
		undo()

		simbed.Exec(t, conn, "select simnode.freeze(2)") // admin may, although it is no superuser
		sim.Node(1).Freeze()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err = conn.Exec(ctx, "select 1")
		require.True(t, pgconn.Timeout(err), err)
	})
}

func TestDSQLMaintenanceSessionsAreFreeOfItsRules(t *testing.T) {
	simbed.Virtual(t, simnode.Config{DSQL: true, Nodes: 1}, func(t *testing.T, sim *simnode.Sim) {
		user := friend.Of(sim).MaintenanceUser()
		conn, err := logInToDSQL(t, sim, func(c *pgx.ConnConfig) {
			c.User = user.Username()
			c.Password, _ = user.Password()
		})
		require.NoError(t, err)
		simbed.Exec(t, conn, "begin; set local session_replication_role = replica; savepoint a; delete from t; insert into t select generate_series(1, 3001); commit")
		require.Equal(t, 3001, simbed.Ask(t, simbed.Connect(t, sim, 1), "select count(*) from t"))
	})
}

func TestDSQLRefusesWhatDoesNotFitIt(t *testing.T) {
	image := func(dsql bool) *simnode.Image {
		im, err := simbed.Start(t, simnode.Config{DSQL: dsql, Nodes: 1, InMemory: true}).Image(t.Context())
		require.NoError(t, err)
		return im
	}
	for _, cfg := range []simnode.Config{
		{DSQL: true, Postgres: "postgres://127.0.0.1:1/none"},
		{DSQL: true, SingleWriter: true},
		{DSQL: true, Aurora: true},
		{DSQL: true, Mode: simnode.Eventual},
		{DSQL: true, Roles: map[string]string{"app": "secret"}},
		{DSQL: true, SequenceBlocks: true},
		{DSQL: true, Image: image(false)},
		{Image: image(true)},
	} {
		_, err := simnode.Start(t.Context(), cfg)
		require.ErrorContains(t, err, "DSQL")
	}
	simbed.Connect(t, simbed.Start(t, simnode.Config{DSQL: true, Nodes: 1, InMemory: true, Image: image(true)}), 1)
}
