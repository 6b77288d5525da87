package cluster_test

import (
	"bytes"
	"context"
	"log/slog"
	"net"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/internal/drivertest"
	"github.com/anywriter/anywriter/internal/longtest"
	"github.com/anywriter/anywriter/internal/virtualtime"
	"github.com/anywriter/anywriter/simnode"
)

func refuseDials(context.Context, string, string) (net.Conn, error) { return nil, syscall.ECONNREFUSED }

// openWarnings opens and closes a pool without servers, and returns its warnings.
func openWarnings(t *testing.T, config cluster.Config) (warnings []string) {
	t.Helper()
	longtest.CheckClock(t)
	config.DialFunc, config.Events.Warned = refuseDials, func(message string) { warnings = append(warnings, message) }
	pool, err := cluster.Open(t.Context(), config)
	require.NoError(t, err)
	pool.Close()
	return warnings
}

func TestListWhoseNamesDiffer(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		const (
			first     = "postgres://u:s3cret@n1/a"
			both      = first + ";postgres://u:s3cret@n2/a"
			databases = "nodes n1:5432 and n2:5432 have different databases (dbname)"
			onlyLast  = " for n2:5432, but not for n1:5432"
		)
		for name, want := range map[string]string{
			first + ";postgres://u@n2/b":                                                                  databases,
			"host=n1 user=app;host=n2 user=other":                                                         databases, // named after the users
			both + "?search_path=s3cret":                                                                  "sets search_path" + onlyLast,
			both + "?sslmode=verify-full":                                                                 "sets sslmode" + onlyLast,
			both + "?sslrootcert=system":                                                                  "sets sslmode" + onlyLast,
			both + "?sslmode=require&TimeZone=UTC":                                                        "sets sslmode, timezone" + onlyLast,
			both + "?options=-c%20role%3Ds3cret":                                                          "sets options" + onlyLast,
			both + "?app.tenant=s3cret":                                                                   "sets app.tenant" + onlyLast,
			both + "?channel_binding=require":                                                             "sets channel_binding" + onlyLast,
			both + "?require_auth=scram-sha-256":                                                          "sets require_auth" + onlyLast,
			both + "?ssl_min_protocol_version=TLSv1.3":                                                    "sets ssl_min_protocol_version" + onlyLast,
			both + "?default_query_exec_mode=exec":                                                        "sets default_query_exec_mode" + onlyLast,
			"postgres://n1/a;postgres://s3cret@n2/a":                                                      "sets user" + onlyLast,
			first + "?search_path=app;postgres://u@n2,n3/a":                                               "sets search_path for n1:5432, but not for n2:5432, n3:5432",
			"host=n1 dbname=a;host=n2 dbname=a password=x s3cret.part=y":                                  "sets a key that may be a part of a password" + onlyLast,
			"host=n1 dbname=a;host=n2 dbname=a password=x search_path=app":                                "sets search_path" + onlyLast,
			first + ";postgres://u@n2/b?engine=mesh&search_path=app":                                      "sets search_path" + onlyLast,
			"postgres://u@n1,n2/a?search_path=app&sslmode=verify-full":                                    "",
			first + "?search_path=app;postgres://u@n2/a?search_path=other":                                "",
			first + "?sslmode=disable;postgres://u@n2/a?sslmode=verify-full":                              "",
			first + ";postgres://other:pw@n2:6432/a":                                                      "",
			first + ";postgres://u@n2/b?engine=mesh":                                                      "",
			first + ";postgres://u@n2/b?engine=independent":                                               "",
			first + ";postgres://u@n2/b?engine=spock":                                                     "",
			both + "?sslmode=prefer":                                                                      "",
			both + "?application_name=x&connect_timeout=3&sslsni=0":                                       "",
			both + "?balancer=weighted&weights=1,2&max_conns_per_node=3":                                  "",
			"host=/tmp dbname=a;host=n2 dbname=a sslmode=verify-full":                                     "",
			first + "?sslmode=verify-full;host=n2 user=u dbname=a sslrootcert=system sslmode=verify-full": "",
		} {
			warnings := openWarnings(t, cluster.Config{DSNs: []string{name}})
			if want == "" {
				require.Empty(t, warnings, name)
				continue
			}
			require.Len(t, warnings, 1, name)
			require.Contains(t, warnings[0], want, name)
			require.NotContains(t, warnings[0], "s3cret")
		}
	})
}

func TestListThatTheProgramHasChanged(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		config := drivertest.Config(t, "postgres://u@n1/a;postgres://u@n2/a?search_path=app")
		require.Len(t, openWarnings(t, config), 1)
		config.Nodes[0].Conn.RuntimeParams["search_path"] = "app"
		config.Nodes[1].Conn.Database = "alias"
		require.Empty(t, openWarnings(t, config))
	})
}

func TestListWarnsOnceWithoutALogger(t *testing.T) {
	var log bytes.Buffer
	defer slog.SetDefault(slog.Default())
	slog.SetDefault(slog.New(slog.NewTextHandler(&log, nil)))
	virtualtime.Test(t, func(t *testing.T) {
		sim := drivertest.StartSim(t, simnode.Config{Nodes: 2, InMemory: true})
		one, other := sim.Node(1).Addr(), sim.Node(2).Addr()
		list := strings.Replace(sim.DSN(), one+",", "", 1) + ";" + strings.Replace(sim.DSN(), ","+other, "", 1)
		config := drivertest.Config(t, list+"&search_path=app")
		config.DialFunc = sim.Dial
		pool, err := cluster.Open(t.Context(), config)
		require.NoError(t, err)
		defer pool.Close()
		require.NoError(t, pool.Ping(t.Context()))
		require.NoError(t, pool.SetNodes(t.Context(), config))
		require.NoError(t, pool.SetNodes(t.Context(), drivertest.Config(t, list+"&timezone=UTC")))
	})
	require.Equal(t, 1, strings.Count(log.String(), "sets search_path for"), log.String())
	require.Equal(t, 1, strings.Count(log.String(), "sets timezone for"), log.String())
}
