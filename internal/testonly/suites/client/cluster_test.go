package client_test

import (
	"bytes"
	"context"
	"database/sql"
	"encoding/json"
	"io/fs"
	"log/slog"
	"net"
	"net/url"
	"os"
	osexec "os/exec"
	"path/filepath"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/friend"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/simnode"
)

// recordingDialer connects every address to one simulated node and records the addresses.
type recordingDialer struct {
	sim *simnode.Sim

	mu     sync.Mutex
	dialed []string
}

func (d *recordingDialer) dial(ctx context.Context, network, address string) (net.Conn, error) {
	d.mu.Lock()
	d.dialed = append(d.dialed, network+" "+address)
	d.mu.Unlock()
	return d.sim.Dial(ctx, "tcp", d.sim.Node(1).Addr())
}

// take returns the distinct addresses that were dialed since the last call.
func (d *recordingDialer) take() []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	dialed := slices.Compact(d.dialed)
	d.dialed = nil
	return dialed
}

func identityLookup(_ context.Context, host string) ([]string, error) { return []string{host}, nil }

// TestDialFuncGetsAnyHost checks that a host which only a DialFunc can reach, such as a
// Cloud SQL instance, arrives there in the same form as with pgx.
func TestDialFuncGetsAnyHost(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	const rest = "user=postgres dbname=postgres sslmode=disable"
	dsns := []string{
		"host=shop:europe-west1:main " + rest,
		"host=shop:europe-west1:main port=6432 connect_timeout=5 " + rest,
		"postgres://postgres@/postgres?sslmode=disable&host=shop:europe-west1:main",
		"postgres://postgres@[shop:europe-west1:main]:6432/postgres?sslmode=disable",
	}
	for _, host := range []string{
		"shop:europe-west1:main", "example.com:shop:europe-west1:main", "shop:1:2",
		"projects/shop/locations/europe-west1/clusters/main/instances/a",
		"tunnel@bastion", "@abstract", "svc/db#1", "db+replica", "*", "db~1|db~2", "shop (main)",
	} {
		escaped := url.PathEscape(host)
		dsns = append(dsns, "host='"+host+"' "+rest,
			"postgres://postgres@/postgres?sslmode=disable&host="+escaped,
			"postgres://postgres@"+percentEncode(host)+"/postgres?sslmode=disable")
	}
	synctest.Test(t, func(t *testing.T) {
		d := &recordingDialer{sim: drivertest.StartSim(t, simnode.Config{Nodes: 1, InMemory: true})}
		ways := map[string]func(dsn string) driver.Config{
			"Config.DialFunc": func(dsn string) driver.Config { return driver.Config{DSNs: []string{dsn}, DialFunc: d.dial} },
			"ParseConfig, then Config.DialFunc": func(dsn string) driver.Config {
				config := drivertest.Config(t, dsn)
				config.DialFunc = d.dial
				return config
			},
			"pgx's DialFunc": func(dsn string) driver.Config {
				config := drivertest.Config(t, dsn)
				config.Nodes[0].Conn.DialFunc = d.dial
				return config
			},
			"pgx's DialFunc and LookupFunc": func(dsn string) driver.Config {
				config := drivertest.Config(t, dsn)
				config.Nodes[0].Conn.DialFunc, config.Nodes[0].Conn.LookupFunc = d.dial, identityLookup
				return config
			},
		}
		for _, dsn := range dsns {
			config, err := pgx.ParseConfig(dsn)
			require.NoError(t, err, dsn)
			config.DialFunc, config.LookupFunc = d.dial, identityLookup
			conn, err := pgx.ConnectConfig(t.Context(), config)
			require.NoError(t, err, dsn)
			require.NoError(t, conn.Close(t.Context()))
			want := d.take()

			for way, configure := range ways {
				db := sql.OpenDB(driver.NewConnector(configure(dsn)))
				_, err := db.ExecContext(t.Context(), "select 1")
				require.NoError(t, db.Close())
				require.NoError(t, err, "%s: %s", way, dsn)
				require.Equal(t, want, d.take(), "%s: %s", way, dsn)
			}
		}
	})
}

func percentEncode(s string) string {
	const digits = "0123456789ABCDEF"
	var out []byte
	for _, c := range []byte(s) {
		out = append(out, '%', digits[c>>4], digits[c&15])
	}
	return string(out)
}

// TestSetNodesWithDialFuncHost checks that SetNodes judges hosts by the cluster's DialFunc.
func TestSetNodesWithDialFuncHost(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d := &recordingDialer{sim: drivertest.StartSim(t, simnode.Config{Nodes: 1, InMemory: true})}
		const rest = " user=postgres sslmode=disable"
		c, err := cluster.Open(t.Context(), cluster.Config{DSNs: []string{"host=shop:europe-west1:a" + rest}, DialFunc: d.dial})
		require.NoError(t, err)
		defer c.Close()
		require.NoError(t, c.SetNodes(t.Context(), cluster.Config{DSNs: []string{"host=shop:europe-west1:b" + rest}}))
		require.Contains(t, d.take(), "tcp [shop:europe-west1:b]:5432")
	})
}

// TestBadHostWithoutDialFunc checks that such a host is refused early if nothing can dial
// it, and that the error doesn't show it.
func TestBadHostWithoutDialFunc(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		for _, dsn := range []string{
			"host=shop:europe-west1:main", "host=db1,shop/main", "host=shop:main keepalives_idle=5", "postgres://[shop::1::2]/db",
		} {
			_, err := sql.Open("anywriter", dsn)
			require.ErrorContains(t, err, "needs a DialFunc", dsn)
			require.NotContains(t, err.Error(), "shop")
			_, err = driver.Driver{}.Open(dsn)
			require.ErrorContains(t, err, "needs a DialFunc", dsn)
			_, err = cluster.Open(t.Context(), drivertest.Config(t, dsn))
			require.ErrorContains(t, err, "needs a DialFunc", dsn)
		}
	})
}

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
	synctest.Test(t, func(t *testing.T) {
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
	synctest.Test(t, func(t *testing.T) {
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
	synctest.Test(t, func(t *testing.T) {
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

// TestEveryPgxFieldMissing runs the driver as with a version of pgx that lacks the unexported
// field that the driver reads.
func TestEveryPgxFieldMissing(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	server := pgtest.Start(t, pgtest.Options{})
	drivertest.Control(t, server, createItems)

	t.Run("database/sql", func(t *testing.T) {
		db := drivertest.OpenWith(t, server.DSN(), clusterAPI.HidePgxFields)
		_, err := db.Exec(insertItem, 1)
		require.NoError(t, err)
		require.NoError(t, driver.RunTx(t.Context(), db, nil, func(ctx context.Context, tx *sql.Tx) error {
			_, err := tx.ExecContext(ctx, insertItem, 2)
			return err
		}))
		var sum int
		require.NoError(t, db.QueryRow("select sum(id) from items where id > $1", 0).Scan(&sum))
		require.Equal(t, 3, sum)
	})

	t.Run("pool", func(t *testing.T) {
		p := openOurPool(t, server.DSN(), clusterAPI.HidePgxFields)
		defer p.close()
		tx := txCases()
		tx["Batch.BeginTx on the pool"] = func(t *testing.T, p *anyPool) { batchTxIsRefused(t, p) }
		tx["Batch.BeginTx on a connection"] = func(t *testing.T, p *anyPool) {
			p.withConn(t, func(c poolConn) { batchTxIsRefused(t, c) })
		}
		for _, cases := range []map[string]func(*testing.T, *anyPool){connCases(), tx, batchCases(), everywhere()} {
			runCases(t, p, cases)
		}
	})

	t.Run("a statement's name is valid SQL", func(t *testing.T) {
		const name = "select 1"
		p := openOurPool(t, server.DSN(), clusterAPI.HidePgxFields, func(c *cluster.Config) {
			c.BeforeConnect = func(_ context.Context, config *pgx.ConnConfig) error {
				config.Tracer = nil
				return nil
			}
			c.AfterConnect = func(ctx context.Context, conn *pgx.Conn) error {
				_, err := conn.Prepare(ctx, name, "select 2")
				return err
			}
		})
		defer p.close()
		require.Equal(t, 2, scanned[int](t, p, name))
		p.withConn(t, func(c poolConn) {
			_, err := c.Conn().Prepare(t.Context(), "select 3", "select 4")
			require.NoError(t, err)
			require.Equal(t, 4, scanned[int](t, c, "select 3"))
			require.NoError(t, c.Conn().Deallocate(t.Context(), "select 3"))
			require.Equal(t, 3, scanned[int](t, c, "select 3"))
		})
		require.Equal(t, 3, scanned[int](t, p, "select 3"), "the reset drops the names of a checkout")
		require.Equal(t, 2, scanned[int](t, p, name))
	})
}

func batchTxIsRefused(t *testing.T, q querier) {
	b := new(pgx.Batch)
	b.BeginTx(pgx.TxOptions{IsoLevel: pgx.Serializable})
	b.Queue(insertItem, 1)
	results := q.SendBatch(t.Context(), b)
	err := results.Close()
	require.ErrorContains(t, err, "Batch.BeginTx is not supported with this version of pgx")
	require.Equal(t, cluster.NotSent, cluster.OutcomeOf(err))
	require.ErrorIs(t, results.Tx().Commit(t.Context()), pgx.ErrTxClosed)
	requireItems(t, q)
}

// SetNodes replaces a node's connections if, and only if, its client certificate has changed.
func TestSetNodesComparesClientCertificates(t *testing.T) {
	for name, c := range map[string]struct {
		sslmode string
		byPgx   bool
	}{"data source name": {"prefer", false}, "pgx.ParseConfig": {"prefer", true}, "without TLS": {"disable", false}} {
		t.Run(name, func(t *testing.T) {
			drivertest.WithShared(t, func(t *testing.T) {
				sslmode, byPgx := c.sslmode, c.byPgx
				cert, key := drivertest.Certificate(t, "first")
				dsn := strings.Replace(drivertest.SharedDSN(t), "sslmode=disable", "sslmode="+sslmode, 1) + "&sslcert=" + cert + "&sslkey=" + key
				newConfig := func() cluster.Config {
					config := cluster.Config{DSNs: []string{dsn}}
					if byPgx {
						conn, err := pgx.ParseConfig(dsn)
						require.NoError(t, err)
						config = cluster.Config{Nodes: []cluster.NodeConfig{{Name: drivertest.Shared(t).Addr(), Conn: conn}}}
					}
					config.Settings.AcquireTimeout = time.Minute
					return config
				}
				c, err := cluster.Open(t.Context(), newConfig())
				require.NoError(t, err)
				defer c.Close()
				var replaced atomic.Bool
				c.Listen(cluster.EventListener{NodesChanged: func(added, _ []string) { replaced.Store(len(added) > 0) }})
				require.NoError(t, c.Ping(t.Context()))
				require.NoError(t, c.SetNodes(t.Context(), newConfig()))
				require.False(t, replaced.Load())

				nextCert, nextKey := drivertest.Certificate(t, "second")
				require.NoError(t, os.Rename(nextCert, cert))
				require.NoError(t, os.Rename(nextKey, key))
				require.NoError(t, c.SetNodes(t.Context(), newConfig()))
				require.Equal(t, sslmode != "disable", replaced.Load())
			})
		})
	}
}

// The driver's types embed pgx's interfaces, so the compiler no longer notices a missing method.
func TestKnownMethodsAreImplemented(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		p := openOurPool(t, drivertest.SharedDSN(t))
		t.Cleanup(p.close)
		ctx, tx := t.Context(), begin(t, p)
		rows, err := tx.Query(ctx, "select")
		require.NoError(t, err)
		rows.Close()
		row := tx.QueryRow(ctx, "select")
		require.NoError(t, row.Scan())
		results := tx.SendBatch(ctx, batchOf("select $1::int", 1))
		require.NoError(t, results.Close())

		for _, variable := range []any{&tx, &rows, &row, &results} {
			iface := reflect.ValueOf(variable).Elem()
			ours := iface.Elem().Type()
			embedded, ok := ours.Elem().FieldByName(iface.Type().Name())
			require.True(t, ok && embedded.Anonymous && embedded.Type == iface.Type(), "%v doesn't embed %v", ours, iface.Type())
			for i := range iface.NumMethod() {
				method, _ := ours.MethodByName(iface.Type().Method(i).Name)
				f := runtime.FuncForPC(method.Func.Pointer())
				file, _ := f.FileLine(f.Entry())
				require.NotEqual(t, "<autogenerated>", file, "%v lacks %s", ours, method.Name)
			}
		}
		require.NotImplements(t, (*pgx.Rows)(nil), row)
	})
}

// addedMethods implements a method Added on pgx's own types, in the way of their other methods.
const addedMethods = `package pgx

func (tx *dbTx) Added() error {
	if tx.closed {
		return ErrTxClosed
	}
	return nil
}
func (tx *dbSimulatedNestedTx) Added() error  { return tx.tx.Added() }
func (r *baseRows) Added() error              { return r.err }
func (r *connRow) Added() error               { return r.err }
func (r *batchResults) Added() error          { return r.err }
func (r *pipelineBatchResults) Added() error  { return r.err }
func (r *emptyBatchResults) Added() error     { return nil }
`

// TestPgxWithNewMethods runs testdata/newmethods with a copy of pgx whose interfaces have one
// more method.
func TestPgxWithNewMethods(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	dsn, dir := drivertest.SharedDSN(t), t.TempDir()
	run := func(args ...string) string {
		var stderr strings.Builder
		cmd := osexec.CommandContext(t.Context(), "go", args...)
		cmd.Stderr = &stderr
		out, err := cmd.Output()
		require.NoError(t, err, stderr.String())
		return strings.TrimSpace(string(out))
	}
	// overlay maps the files that the go command sees to those that it reads.
	overlay := map[string]string{}
	write := func(name string, text []byte) string {
		path := filepath.Join(dir, name)
		require.NoError(t, os.WriteFile(path, text, 0o600))
		return path
	}
	read := func(path string) []byte {
		text, err := os.ReadFile(path)
		require.NoError(t, err)
		return text
	}

	// The copy exists only in the overlay. Its path is the same in each run, so the build cache applies.
	const module = "github.com/jackc/pgx/v5"
	original := run("list", "-m", "-f", "{{.Dir}}", module)
	copied, err := filepath.Abs("testdata/pgx")
	require.NoError(t, err)
	require.NoError(t, filepath.WalkDir(original, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			overlay[copied+strings.TrimPrefix(path, original)] = path
		}
		return err
	}))
	for name, file := range map[string]string{"Tx": "tx.go", "Rows": "rows.go", "Row": "rows.go", "BatchResults": "batch.go"} {
		path, declaration := filepath.Join(copied, file), "type "+name+" interface {\n"
		text := string(read(overlay[path]))
		require.Contains(t, text, declaration)
		overlay[path] = write(file, []byte(strings.Replace(text, declaration, declaration+"Added() error\n", 1)))
	}
	overlay[filepath.Join(copied, "added.go")] = write("added.go", []byte(addedMethods))
	overlayJSON, err := json.Marshal(map[string]any{"Replace": overlay})
	require.NoError(t, err)
	modfile := write("go.mod", read("../../../../go.mod"))
	write("go.sum", read("../../../../go.sum"))
	run("mod", "edit", "-replace", module+"="+copied, modfile)

	// Only the packages that import pgx have to be compiled, and that is faster without optimisation.
	const unoptimised = "/...=-N -l -dwarf=false"
	output := run("run", "-modfile", modfile, "-overlay", write("overlay.json", overlayJSON),
		"-gcflags", module+unoptimised, "-gcflags", "github.com/anywriter/anywriter"+unoptimised, "./testdata/newmethods", dsn)

	const unsupported = "anywriter: this version of the driver doesn't support this method of pgx; upgrade anywriter"
	require.Equal(t, []string{
		"Tx: tx is closed", "savepoint: tx is closed",
		"Rows: " + unsupported, "failed Rows: " + unsupported, "Row: " + unsupported, "failed Row: " + unsupported,
		"BatchResults: " + unsupported, "Commit: <nil>",
	}, strings.Split(output, "\n"))
}

// clusterAPI has the functions of package cluster that applications can't call.
var clusterAPI = friend.Of((*cluster.Cluster)(nil))

func TestMain(m *testing.M) { goleak.VerifyTestMain(drivertest.Suite{M: m}) }
