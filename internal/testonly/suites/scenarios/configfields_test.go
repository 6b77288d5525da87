package scenarios_test

import (
	"context"
	"crypto/tls"
	"database/sql"
	"io"
	"maps"
	"net"
	"reflect"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgconn/ctxwatch"
	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
	"github.com/anywriter/anywriter/simnode"
)

// fieldEffect says what happens if BeforeConnect sets a field of pgx's configuration.
type fieldEffect int

const (
	// applied holds for every login.
	applied fieldEffect = iota + 1
	// appliedToStatements is for a field that matters only on connections that run the program's statements.
	// TestTracerOfBeforeConnect and TestCacheCapacitiesOfBeforeConnect check these.
	appliedToStatements
	// failsLogin is for a change that leads elsewhere; see TestLoginFailsIfBeforeConnectLeadsElsewhere.
	failsLogin
	ignored
)

// fieldEffects must agree with docs/guides/logins.md. A new field also needs a line in markedLogin.mark.
var fieldEffects = map[string]fieldEffect{
	"Database": applied, "User": applied, "Password": applied, "RuntimeParams": applied, "ConnectTimeout": applied,
	"TLSConfig": applied, "Fallbacks": applied, "SSLNegotiation": applied, "SSLCertMode": applied, "ChannelBinding": applied,
	"RequireAuth": applied, "KerberosSrvName": applied, "KerberosSpn": applied, "OAuthTokenProvider": applied,
	"MinProtocolVersion": applied, "MaxProtocolVersion": applied, "MaxProtocolMessageBodyLen": applied,
	"BuildFrontend": applied, "BuildContextWatcherHandler": applied,
	"AfterNetConnect": applied, "ValidateConnect": applied, "AfterConnect": applied,
	"OnNotice": applied, "OnNotification": applied, "OnPgError": applied,

	"Tracer": appliedToStatements, "StatementCacheCapacity": appliedToStatements, "DescriptionCacheCapacity": appliedToStatements,

	"Host": failsLogin, "Port": failsLogin, "DialFunc": failsLogin, "LookupFunc": failsLogin,

	"DefaultQueryExecMode": ignored,                             // see TestCacheCapacitiesOfBeforeConnect
	"Connect2String":       ignored, "Connect2Options": ignored, // pgx ignores them too
}

func TestEachFieldOfPgxIsAppliedOrIgnored(t *testing.T) {
	var fields []string
	for _, field := range reflect.VisibleFields(reflect.TypeFor[pgx.ConnConfig]()) {
		if field.IsExported() && !field.Anonymous {
			fields = append(fields, field.Name)
		}
	}
	require.ElementsMatch(t, fields, slices.Collect(maps.Keys(fieldEffects)))
}

// markedLogin is one login whose fields BeforeConnect has changed.
type markedLogin struct {
	mu sync.Mutex
	// effective has the fields whose change has had an effect.
	effective map[string]bool
	succeeded bool
}

func (l *markedLogin) saw(field string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.effective[field] = true
}

// mark changes each field of pgconn's configuration that a hook may change. A function has an effect if it is called, and
// another value if pgx logs in with it.
func (l *markedLogin) mark(c *pgx.ConnConfig) {
	c.Database, c.User, c.Password, c.ConnectTimeout = "postgres", "postgres", "marked", 77*time.Second
	c.RuntimeParams["application_name"] = "marked"
	c.TLSConfig, c.Fallbacks = &tls.Config{ServerName: "marked"}, []*pgconn.FallbackConfig{{Host: c.Host, Port: c.Port}}
	c.SSLNegotiation, c.SSLCertMode, c.ChannelBinding, c.RequireAuth = "postgres", "disable", "disable", "!md5"
	c.KerberosSrvName, c.KerberosSpn = "marked", "marked"
	c.MinProtocolVersion, c.MaxProtocolVersion, c.MaxProtocolMessageBodyLen = "3.0", "latest", 1<<20
	values := c.Config.Copy()

	c.OAuthTokenProvider = func(context.Context) (string, error) { l.saw("OAuthTokenProvider"); return "", nil }
	c.BuildFrontend = func(r io.Reader, w io.Writer) *pgproto3.Frontend {
		l.saw("BuildFrontend")
		return pgproto3.NewFrontend(r, w)
	}
	c.BuildContextWatcherHandler = func(conn *pgconn.PgConn) ctxwatch.Handler {
		l.saw("BuildContextWatcherHandler")
		return &pgconn.DeadlineContextWatcherHandler{Conn: conn.Conn()}
	}
	c.OnNotice = func(*pgconn.PgConn, *pgconn.Notice) { l.saw("OnNotice") }
	c.OnNotification = func(*pgconn.PgConn, *pgconn.Notification) { l.saw("OnNotification") }
	c.OnPgError = func(_ *pgconn.PgConn, err *pgconn.PgError) bool { l.saw("OnPgError"); return err.Severity != "FATAL" }
	c.ValidateConnect = func(context.Context, *pgconn.PgConn) error { l.saw("ValidateConnect"); return nil }
	c.AfterNetConnect = func(ctx context.Context, used *pgconn.Config, conn net.Conn) (net.Conn, error) {
		l.saw("AfterNetConnect")
		l.compare(values, used)
		_, err := used.OAuthTokenProvider(ctx)
		return conn, err
	}
	c.AfterConnect = l.provokeCallbacks
}

// compare records the values of the hook that a login has used.
func (l *markedLogin) compare(set, used *pgconn.Config) {
	for _, field := range reflect.VisibleFields(reflect.TypeFor[pgconn.Config]()) {
		value := func(c *pgconn.Config) any { return reflect.ValueOf(*c).FieldByIndex(field.Index).Interface() }
		if field.IsExported() && fieldEffects[field.Name] != failsLogin && reflect.DeepEqual(value(set), value(used)) && !reflect.ValueOf(value(set)).IsZero() {
			l.saw(field.Name)
		}
	}
	if used.TLSConfig != nil && used.TLSConfig.ServerName == set.TLSConfig.ServerName {
		l.saw("TLSConfig")
	}
	if len(used.Fallbacks) == 1 && used.Fallbacks[0].TLSConfig == nil {
		l.saw("Fallbacks")
	}
}

// provokeCallbacks makes the server send a notice, an error and a notification.
func (l *markedLogin) provokeCallbacks(ctx context.Context, conn *pgconn.PgConn) error {
	l.saw("AfterConnect")
	for _, sql := range []string{"drop table if exists missing", "select 1/0", "listen marked", "notify marked", "select 1", "unlisten marked"} {
		if err := conn.Exec(ctx, sql).Close(); conn.IsClosed() {
			return err
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.succeeded = true
	return nil
}

func TestEachLoginAppliesTheSameFields(t *testing.T) {
	open := func(t *testing.T, config driver.Config) *sql.DB {
		db := sql.OpenDB(driver.NewConnector(config))
		t.Cleanup(func() { require.NoError(t, db.Close()) })
		drivertest.ClusterOf(t, db) // opens it
		virtualtime.Sleep(time.Second)
		return db
	}
	for name, logIn := range map[string]func(*testing.T, *simnode.Sim, driver.Config){
		"a prober": func(t *testing.T, _ *simnode.Sim, config driver.Config) { open(t, config) },
		"a pool": func(t *testing.T, sim *simnode.Sim, config driver.Config) {
			drivertest.Hold(t, open(t, config), sim.Node(1), 3)()
		},
		"a listener": func(t *testing.T, _ *simnode.Sim, config driver.Config) {
			db := open(t, config)
			listening := drivertest.StartListener(t.Context(), t, db)
			require.Equal(t, "connected", listening.Next(t))
			_, err := db.ExecContext(t.Context(), "notify news")
			require.NoError(t, err)
			require.ErrorContains(t, listening.Err(t), "OnNotification of pgx's configuration takes the notifications")
		},
		"a discovered node": func(t *testing.T, sim *simnode.Sim, config driver.Config) {
			config.Discover = func(context.Context) ([]cluster.DiscoveredNode, error) {
				return []cluster.DiscoveredNode{{Addr: sim.Node(1).Addr()}, {Addr: sim.Node(2).Addr()}}, nil
			}
			drivertest.Hold(t, open(t, config), sim.Node(2), 2)()
		},
		"InstallFence": func(t *testing.T, _ *simnode.Sim, config driver.Config) {
			config.Settings.CommitFence = "table"
			require.NoError(t, cluster.InstallFence(t.Context(), config))
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				sim := drivertest.StartSim(t, simnode.Config{Nodes: 3, InMemory: true})
				config := drivertest.Config(t, "postgres://unknown@"+sim.Node(1).Addr()+"/unknown?sslmode=disable")
				config.DialFunc, config.Events.Warned = sim.Dial, func(string) {}
				logins := make(chan *markedLogin, 1000)
				config.BeforeConnect = changing(func(c *pgx.ConnConfig) {
					login := &markedLogin{effective: map[string]bool{}}
					login.mark(c)
					logins <- login
				})
				logIn(t, sim, config)
				requireAppliedFields(t, logins)
			})
		})
	}
}

// requireAppliedFields checks the logins that have succeeded so far. There must be one.
func requireAppliedFields(t *testing.T, logins chan *markedLogin) {
	want := maps.Clone(fieldEffects)
	maps.DeleteFunc(want, func(_ string, effect fieldEffect) bool { return effect != applied })
	checked := 0
	for range len(logins) {
		login := <-logins
		login.mu.Lock()
		succeeded, effective := login.succeeded, slices.Sorted(maps.Keys(login.effective))
		login.mu.Unlock()
		if succeeded {
			require.Equal(t, slices.Sorted(maps.Keys(want)), effective)
			checked++
		}
	}
	require.Positive(t, checked)
}
