package client_test

import (
	"context"
	"database/sql"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/health"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
	"github.com/anywriter/anywriter/simnode"
)

const (
	insertOneItem = "insert into items values (1)"
	insertFence   = `insert into "anywriter"."fence" (id, aborted) values ($1, false)`
)

// runInTx runs statements in RunTx, and returns the number of attempts.
func runInTx(ctx context.Context, c *cluster.Cluster, statements ...string) (attempts int, err error) {
	err = c.RunTx(ctx, nil, func(ctx context.Context, tx pgx.Tx) error {
		attempts++
		for _, sql := range statements {
			if _, err := tx.Exec(ctx, sql); err != nil {
				return err
			}
		}
		return nil
	})
	return attempts, err
}

func TestDSQLIsRecognisedByItsAnswers(t *testing.T) {
	onDSQL(t, func(t *testing.T, s *dsqlStandIn) {
		c := s.openCluster(t, tunnelDSN+"&min_idle=3")
		_, err := c.Exec(t.Context(), "set timezone = 'UTC'") // the first statement needs a reset
		require.NoError(t, err)
		virtualtime.Sleep(time.Second)
		assert.Equal(t, "dsql", c.Stats().Nodes[0].Engine)
		assert.Equal(t, 1, s.count("reset /* anywriter */ all"))
		assert.Greater(t, s.logins.Load(), int64(2))
		assert.Equal(t, 1, s.count("select pg_catalog.version()"), "only the first connection asks")
	})
}

func TestDSQLIsRecognisedAfterATransientError(t *testing.T) {
	for _, query := range []string{"select pg_catalog.version()", "select sys.dsql_major_version()"} {
		onDSQL(t, func(t *testing.T, s *dsqlStandIn) {
			s.fail(query, unavailableBefore)
			c := s.openCluster(t, tunnelDSN)
			_, err := c.Exec(t.Context(), insertOneItem)
			require.NoError(t, err)
			assert.Equal(t, "dsql", c.Stats().Nodes[0].Engine)
		})
	}
}

func TestDSQLIsRecognisedBehindSeveralAddresses(t *testing.T) {
	onDSQL(t, func(t *testing.T, s *dsqlStandIn) {
		config := s.config(t, tunnelDSN)
		config.DialFunc, config.Nodes[0].Conn.DialFunc = nil, s.dial
		config.Nodes[0].Conn.LookupFunc = func(context.Context, string) ([]string, error) { return []string{"127.0.0.2", "127.0.0.3"}, nil }
		c, err := cluster.Open(t.Context(), config)
		require.NoError(t, err)
		defer c.Close()
		_, err = c.Exec(t.Context(), insertOneItem)
		require.NoError(t, err)
		assert.Equal(t, "dsql", c.Stats().Nodes[0].Engine)
	})
}

func TestPostgreSQL16IsNotDSQL(t *testing.T) {
	for _, answers := range [][2]string{
		{"'PostgreSQL 16.15 on x86_64-pc-linux-gnu, compiled by gcc 12.2.0, 64-bit'", "1"}, // with an imitation of the function
		{"'PostgreSQL 16'", "sys.dsql_major_version()"},
		{"no_such_function()", "1"},
	} {
		onDSQL(t, func(t *testing.T, s *dsqlStandIn) {
			s.version, s.majorVersion = answers[0], answers[1]
			c := s.openCluster(t, tunnelDSN)
			_, err := c.Exec(t.Context(), insertOneItem)
			require.NoError(t, err)
			assert.Equal(t, "postgres", c.Stats().Nodes[0].Engine)
			c.Close()
			s.running.Wait()
			s.refused = nil // PostgreSQL's queries
		})
	}
}

func TestDSQLRefusesAnExpiredToken(t *testing.T) {
	for name, dsn := range map[string]string{
		"VPC endpoint":        "postgres://admin@vpce-0a1b-c2d3.dsql-fnh4.us-east-1.vpce.amazonaws.com/postgres?sslmode=disable",
		"option":              tunnelDSN + "&options=-c%20amzn-cluster-id%3Dabc",
		"after a first login": tunnelDSN,
	} {
		t.Run(name, func(t *testing.T) {
			onDSQL(t, func(t *testing.T, s *dsqlStandIn) {
				var refreshed atomic.Bool
				s.expiredToken.Store(dsn != tunnelDSN)
				db := s.openDB(t, dsn+"&min_idle=2", func(c *driver.Config) { // so a further login follows
					c.BeforeConnect = func(ctx context.Context, _ *pgx.ConnConfig) error {
						refreshed.CompareAndSwap(false, driver.RefusedCredential(ctx) != nil)
						return nil
					}
				})
				require.NoError(t, db.Ping())
				s.expiredToken.Store(dsn == tunnelDSN)
				virtualtime.Sleep(time.Second)
				assert.True(t, refreshed.Load())
			})
		})
	}
}

func TestDSQLConnectionsAreReplacedWithinAnHour(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	onDSQL(t, func(t *testing.T, s *dsqlStandIn) {
		db := s.openDB(t, tunnelDSN+"&min_idle=1&max_conns_per_node=1&probe_interval=10s")
		session := func() (conn *pgx.Conn) {
			held, err := db.Conn(t.Context())
			require.NoError(t, err)
			defer held.Close()
			require.NoError(t, drivertest.WithPgx(t, held, func(c *pgx.Conn) error { conn = c; return nil }))
			return conn
		}
		first := session()
		for range 4 {
			virtualtime.Sleep(11 * time.Minute)
			require.True(t, first == session(), "it was replaced early")
		}
		virtualtime.Sleep(11 * time.Minute)
		require.False(t, first == session(), "it is 55 minutes old")
	})
}

func TestDSQLUnavailableReadIsRetried(t *testing.T) {
	for _, query := range []string{"select id from items", "select count(*) from items"} {
		onDSQL(t, func(t *testing.T, s *dsqlStandIn) {
			c := s.openCluster(t, tunnelDSN+"&engine=dsql&min_idle=0")
			s.fail(query, unavailableBefore)
			s.fail(query, unavailableBefore)
			_, err := c.Exec(t.Context(), query)
			require.NoError(t, err)
			assert.Equal(t, 3, s.count(query))
			assert.Equal(t, health.Up, c.Stats().Nodes[0].State)
			lookups := s.count("select p.proname from pg_catalog.pg_proc")
			assert.EqualValues(t, lookups, s.logins.Load()-s.open.Load(), "only the connections of lookups were closed")

			s.fail(query, internalError)
			s.fail(query, internalError) // a cached statement is described again once
			_, err = c.Exec(t.Context(), query)
			drivertest.RequireState(t, err, "XX000")
		})
	}
}

func TestDSQLUnavailableWrite(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	for _, c := range []struct {
		fenced, inTx bool
		at           string
		fault        dsqlFaultKind
		unknown      bool
		sent, items  int
	}{
		{inTx: true, at: "begin", fault: unavailableBefore, sent: 1, items: 1},
		{inTx: true, at: insertOneItem, fault: unavailableBefore, sent: 2, items: 1},
		{inTx: true, at: "commit", fault: unavailableBefore, unknown: true, sent: 1},
		{inTx: true, at: "commit", fault: unavailableAfter, unknown: true, sent: 1, items: 1},
		{at: insertOneItem, fault: unavailableBefore, unknown: true, sent: 1},
		{at: insertOneItem, fault: unavailableAfter, unknown: true, sent: 1, items: 1},
		{fenced: true, inTx: true, at: "commit", fault: unavailableBefore, sent: 2, items: 1},
		{fenced: true, inTx: true, at: insertFence, fault: unavailableBefore, sent: 2, items: 1},
		{fenced: true, inTx: true, at: "commit", fault: unavailableAfter, sent: 1, items: 1},
		{fenced: true, at: insertOneItem, fault: unavailableBefore, sent: 2, items: 1},
		{fenced: true, at: insertOneItem, fault: unavailableAfter, sent: 1, items: 1},
	} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			onDSQL(t, func(t *testing.T, s *dsqlStandIn) {
				dsn := tunnelDSN
				if c.fenced {
					dsn = s.installFence(t)
				}
				pool := s.openCluster(t, dsn+"&engine=dsql")
				virtualtime.Sleep(time.Second) // for the fence's examination
				s.fail(c.at, c.fault)
				var err error
				if c.inTx {
					_, err = runInTx(t.Context(), pool, insertOneItem)
				} else {
					_, err = pool.Exec(t.Context(), insertOneItem)
				}
				if c.unknown {
					require.ErrorAs(t, err, new(*cluster.OutcomeUnknownError))
					assert.False(t, cluster.IsRetryable(err))
				} else {
					require.NoError(t, err)
				}
				assert.Equal(t, []int{c.sent, c.items}, []int{s.count(insertOneItem), s.items(t)})
				assert.Equal(t, health.Up, pool.Stats().Nodes[0].State)
			})
		})
	}
}

func TestDSQLUnavailableProbeLeavesTheNodeServing(t *testing.T) {
	onDSQL(t, func(t *testing.T, s *dsqlStandIn) {
		c := s.openCluster(t, tunnelDSN)
		virtualtime.Sleep(time.Second)
		c.Listen(cluster.EventListener{StateChanged: func(_ string, state health.State, _ health.Reason) { assert.NotEqual(t, health.Down, state) }})
		s.fail("select 1", unavailableBefore)
		virtualtime.Sleep(2 * time.Second)
		assert.Equal(t, health.Up, c.Stats().Nodes[0].State)
	})
}

// txPaths are the ways to send a statement in a transaction.
var txPaths = map[string]func(ctx context.Context, tx pgx.Tx, sql string) error{
	"statement": func(ctx context.Context, tx pgx.Tx, sql string) error {
		_, err := tx.Exec(ctx, sql)
		return err
	},
	"WithCommit": func(ctx context.Context, tx pgx.Tx, sql string) error {
		_, err := tx.Exec(cluster.WithCommit(ctx), sql)
		return err
	},
	"before WithCommit": func(ctx context.Context, tx pgx.Tx, sql string) error {
		_, _ = tx.Exec(ctx, sql) // an error fails the next statement too
		_, err := tx.Exec(cluster.WithCommit(ctx), "select 2")
		return err
	},
	"script": func(ctx context.Context, tx pgx.Tx, sql string) error {
		_, err := tx.Exec(ctx, sql+"; select 2")
		return err
	},
	"batch": func(ctx context.Context, tx pgx.Tx, sql string) error {
		var b pgx.Batch
		b.Queue(sql)
		b.Queue("select 2")
		return tx.SendBatch(ctx, &b).Close()
	},
	"prepared": func(ctx context.Context, tx pgx.Tx, sql string) error {
		_, _ = tx.Prepare(ctx, "named", sql) // an error fails the next statement too
		_, err := tx.Exec(ctx, "named")
		return err
	},
}

func TestDSQLTransactionWithDDLGetsNoFenceRow(t *testing.T) {
	onDSQL(t, func(t *testing.T, s *dsqlStandIn) {
		c := s.openCluster(t, s.installFence(t)+"&engine=dsql")
		for _, sql := range []string{
			"create table if not exists parts (item int references items on delete cascade)", "create index async if not exists i on items (id)",
			"alter table async items owner to admin", "grant insert on items to app", "aws iam grant app to 'arn'", "call sys.wait_for_job('a')",
		} {
			_, err := c.Exec(t.Context(), sql)
			require.NoError(t, err, sql)
			for path, send := range txPaths {
				err := c.RunTx(t.Context(), nil, func(ctx context.Context, tx pgx.Tx) error { return send(ctx, tx, sql) })
				assert.NoError(t, err, "%s: %s", path, sql)
			}
			err = c.RunTx(t.Context(), nil, func(ctx context.Context, tx pgx.Tx) error {
				_, err := tx.Conn().Exec(ctx, sql)
				return err
			})
			assert.NoError(t, err, "on the connection: %s", sql)

			s.fail("commit", responseLost)
			attempts, err := runInTx(t.Context(), c, sql)
			assert.ErrorAs(t, err, new(*cluster.OutcomeUnknownError), sql)
			assert.Equal(t, 1, attempts)
		}
	})
}

func TestDSQLTransactionWithWritesIsFenced(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	for path, send := range txPaths {
		t.Run(path, func(t *testing.T) {
			onDSQL(t, func(t *testing.T, s *dsqlStandIn) {
				c := s.openCluster(t, s.installFence(t)+"&engine=dsql")
				_, err := runInTx(t.Context(), c, "create table parts (id int)")
				require.NoError(t, err)
				s.fail("commit", responseLost)
				require.NoError(t, c.RunTx(t.Context(), nil, func(ctx context.Context, tx pgx.Tx) error {
					return send(ctx, tx, "insert into items select generate_series(1, 2999)")
				}))
				assert.Equal(t, 2999, s.items(t))
			})
		})
	}
}

func TestDSQLFenceRowDoesNotExceedTheRowLimit(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	const atLimit = "insert into items select generate_series(1, 3000)"
	for path, send := range txPaths {
		t.Run(path, func(t *testing.T) {
			onDSQL(t, func(t *testing.T, s *dsqlStandIn) {
				c := s.openCluster(t, s.installFence(t)+"&engine=dsql")
				require.NoError(t, c.RunTx(t.Context(), nil, func(ctx context.Context, tx pgx.Tx) error { return send(ctx, tx, atLimit) }))
				assert.Equal(t, 3000, s.items(t))
				assert.Empty(t, s.refusals())
			})
		})
	}
	t.Run("autocommit", func(t *testing.T) {
		onDSQL(t, func(t *testing.T, s *dsqlStandIn) {
			c := s.openCluster(t, s.installFence(t)+"&engine=dsql")
			const overLimit = "insert into items select generate_series(1, 3001)"
			_, err := c.Exec(t.Context(), overLimit)
			drivertest.RequireState(t, err, "54000")
			assert.Equal(t, 1, s.count(overLimit))

			tag, err := c.Exec(t.Context(), atLimit)
			require.NoError(t, err)
			assert.Equal(t, []int{3000, 3000}, []int{int(tag.RowsAffected()), s.items(t)})

			s.fail("insert into items", responseLost)
			_, err = c.Exec(t.Context(), "insert into items values (0)")
			require.NoError(t, err, "the next statement is fenced again")
		})
	})
}

func TestDSQLPurgeKeepsToTheRowLimit(t *testing.T) {
	onDSQL(t, func(t *testing.T, s *dsqlStandIn) {
		c := s.openCluster(t, s.installFence(t)+"&engine=dsql")
		s.direct(t, `insert into anywriter.fence select lpad(i::text, 32, '0')::uuid, false, now() - interval '2 hours' from generate_series(1, 4500) i;
			insert into anywriter.fence values (lpad('a', 32, '0')::uuid, true); select 1`)
		deleted, err := c.PurgeFence(t.Context(), time.Hour)
		require.NoError(t, err)
		assert.EqualValues(t, 4500, deleted)
		assert.Equal(t, 1, s.direct(t, "select count(*) from anywriter.fence where aborted"))
	})
}

func TestDSQLFenceUnderAnotherRole(t *testing.T) {
	onDSQL(t, func(t *testing.T, s *dsqlStandIn) {
		const dsn = "postgres://app@tunnel/postgres?sslmode=disable&commit_fence=table&engine=dsql"
		s.installFence(t)
		s.direct(t, "grant usage on schema anywriter to app; grant select, insert on anywriter.fence to app; select 1")
		_, err := s.openCluster(t, dsn).Exec(t.Context(), insertOneItem)
		require.NoError(t, err)

		s.direct(t, "create role other; alter table anywriter.fence owner to other; select 1")
		_, err = s.openCluster(t, dsn).Exec(t.Context(), insertOneItem)
		require.ErrorContains(t, err, "fence_owner=other accepts it")
	})
}

func TestDSQLFenceSurvivesTransientErrorsOfItsOwnStatements(t *testing.T) {
	for _, statement := range []string{"select oid", insertFence, "select aborted", "begin read write"} {
		onDSQL(t, func(t *testing.T, s *dsqlStandIn) {
			dsn := s.installFence(t)
			s.fail(statement, unavailableBefore)
			s.fail(insertOneItem, responseLost)
			_, err := s.openCluster(t, dsn).Exec(t.Context(), insertOneItem)
			require.NoError(t, err, statement)
			assert.Equal(t, 1, s.count(insertOneItem))
		})
	}
}

func TestDSQLSessionReset(t *testing.T) {
	onDSQL(t, func(t *testing.T, s *dsqlStandIn) {
		db := s.openDB(t, tunnelDSN+"&engine=dsql&max_conns_per_node=1", func(c *driver.Config) {
			c.AfterConnect = func(ctx context.Context, conn *pgx.Conn) error {
				_, err := conn.PgConn().Prepare(ctx, "of_the_hook", "select 3", nil)
				return err
			}
		})
		setZone := func() {
			err := execOnConn(t, db, "set timezone = 'Asia/Tokyo'")
			require.NoError(t, err)
			virtualtime.Sleep(time.Second)
			var zone string
			require.NoError(t, db.QueryRow("select current_setting('timezone')").Scan(&zone))
			assert.Equal(t, "UTC", zone)
		}
		setZone()
		setZone()
		assert.Equal(t, s.logins.Load(), s.open.Load(), "no connection was closed")
	})
}

func TestDSQLAcceptsTokensAndEvictions(t *testing.T) {
	onDSQL(t, func(t *testing.T, s *dsqlStandIn) {
		s.installFence(t)
		db := s.openDB(t, tunnelDSN+"&commit_fence=auto&statement_cache_capacity=2&hedge=p95")
		ctx := driver.WithCausality(t.Context(), new(driver.Token))
		for i := range 5 {
			require.NoError(t, driver.RunTx(ctx, db, nil, func(ctx context.Context, tx *sql.Tx) error {
				_, err := tx.ExecContext(ctx, fmt.Sprintf("insert into items values ($1 + %d)", i), 0)
				return err
			}))
			var count int
			require.NoError(t, db.QueryRowContext(ctx, "select count(*) from items").Scan(&count))
			require.Equal(t, i+1, count)
		}
		assert.Equal(t, 5, s.direct(t, "select count(*) from anywriter.fence"))
	})
}

func TestDSQLUnusedPoolSleeps(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	for params, want := range map[string]struct{ connected, probes bool }{
		"": {}, "&engine=dsql": {}, "&min_idle=1": {connected: true, probes: true}, "&pool_max_conn_idle_time=5m": {connected: true},
	} {
		t.Run(params, func(t *testing.T) {
			onDSQL(t, func(t *testing.T, s *dsqlStandIn) {
				db := s.openDB(t, tunnelDSN+params)
				for range 2 {
					_, err := db.Exec("select 2")
					require.NoError(t, err)
					virtualtime.Sleep(29 * time.Second)
					require.NotZero(t, s.open.Load())
					virtualtime.Sleep(17 * time.Second)
					require.Equal(t, want.connected, s.open.Load() > 0)
					sent := s.count("")
					virtualtime.Sleep(time.Minute)
					require.Equal(t, want.probes, s.count("") > sent)
				}
			})
		})
	}
}

func TestDSQLIsRecognisedAfterAnInternalError(t *testing.T) {
	for _, query := range []string{"select pg_catalog.version()", "select sys.dsql_major_version()"} {
		onDSQL(t, func(t *testing.T, s *dsqlStandIn) {
			s.fail(query, internalError)
			c := s.openCluster(t, tunnelDSN)
			_, err := c.Exec(t.Context(), insertOneItem)
			require.NoError(t, err)
			require.Equal(t, "dsql", c.Stats().Nodes[0].Engine)
		})
	}
}

// dsqlStandIn is a proxy in memory that makes a simulated node answer like Aurora DSQL. It refuses
// a statement by letting the node run a prepared statement that doesn't exist, so that the
// transaction fails as after any error.
type dsqlStandIn struct {
	sim *simnode.Sim
	// version and majorVersion are the SQL that replaces version() and sys.dsql_major_version().
	version, majorVersion string
	// expiredToken makes the next login fail.
	expiredToken atomic.Bool
	open, logins atomic.Int64
	running      sync.WaitGroup

	mu       sync.Mutex
	faults   []*dsqlFault
	executed []string
	refused  []string
}

// dsqlFault hits the next statement that begins with prefix.
type dsqlFault struct {
	prefix string
	kind   dsqlFaultKind
}

type dsqlFaultKind uint8

const (
	noFault           dsqlFaultKind = iota
	unavailableBefore               // "server unavailable" in place of the statement
	unavailableAfter                // "server unavailable" after the statement's commit
	internalError                   // another XX000 in place of the statement
	responseLost                    // the connection ends after the statement's commit
)

const (
	tunnelDSN = "postgres://admin@tunnel/postgres?sslmode=disable"
	// The refusals are an SQLSTATE and a message.
	errUnavailable = "XX000 server unavailable"
	errInternal    = "XX000 internal error"
	errUnsupported = "0A000 not supported"
	errMixed       = "0A000 ddl and dml are not supported in the same transaction"
	errRowLimit    = "54000 transaction row limit exceeded"
)

var (
	dsqlUnsupported = regexp.MustCompile(`(^|; )(reset (role|session)|deallocate "|discard|close|unlisten|savepoint|set (local )?(\w+_timeout|default_))|` +
		`pg_(database|locks|stat_activity|prepared_statements|control_system|extension|is_in_recovery|backend_pid|advisory)|txid_`)
	dsqlDDL      = regexp.MustCompile(`(^|; )(create|alter|drop|grant|aws iam|call sys)`)
	dsqlWrite    = regexp.MustCompile(`(^|; )(insert|update|delete)`)
	dsqlRowCount = regexp.MustCompile(`generate_series\(1, (\d+)\)|^delete .* limit (\d+)`)
	dsqlRefusal  = regexp.MustCompile(`"refuse (\w{5}) (.*?)"`)
	dsqlOwnSQL   = regexp.MustCompile(`^(aws iam|call sys).*`)
)

// onDSQL runs a test in virtual time. The database has the roles admin and app, and the table
// items. No statement may be refused as unsupported.
func onDSQL(t *testing.T, test func(t *testing.T, s *dsqlStandIn)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		s := &dsqlStandIn{sim: drivertest.StartSim(t, simnode.Config{Nodes: 1, InMemory: true}), version: "'PostgreSQL 16'", majorVersion: "1"}
		t.Cleanup(s.running.Wait)
		s.direct(t, `create role admin login; create role app login; create table items (id int primary key); alter table items owner to admin;
			grant all on items to app; grant all on schema public to admin; grant create on database postgres to admin; select 1`)
		test(t, s)
		assert.NotContains(t, strings.Join(s.refusals(), "\n"), "0A000")
	})
}

// direct runs statements past the proxy, and returns the integer that the last one selects.
func (s *dsqlStandIn) direct(t *testing.T, sql string) (n int) {
	t.Helper()
	db := drivertest.OpenSim(t, s.sim, true)
	defer db.Close()
	require.NoError(t, db.QueryRow(sql, pgx.QueryExecModeSimpleProtocol).Scan(&n))
	return n
}

func (s *dsqlStandIn) items(t *testing.T) int { return s.direct(t, "select count(*) from items") }

func (s *dsqlStandIn) openDB(t *testing.T, dsn string, changes ...func(*driver.Config)) *sql.DB {
	t.Helper()
	return drivertest.OpenWith(t, dsn, func(c *driver.Config) {
		c.DialFunc = s.dial
		for _, change := range changes {
			change(c)
		}
	})
}

// installFence returns the data source name of admin with a fence.
func (s *dsqlStandIn) installFence(t *testing.T) string {
	t.Helper()
	const dsn = tunnelDSN + "&commit_fence=table"
	require.NoError(t, cluster.InstallFence(t.Context(), s.config(t, dsn)))
	return dsn
}

func (s *dsqlStandIn) config(t *testing.T, dsn string) cluster.Config {
	t.Helper()
	config, err := cluster.ParseConfig(dsn)
	require.NoError(t, err)
	config.DialFunc = s.dial
	return config
}

func (s *dsqlStandIn) openCluster(t *testing.T, dsn string) *cluster.Cluster {
	t.Helper()
	longtest.CheckClock(t)
	c, err := cluster.Open(t.Context(), s.config(t, dsn))
	require.NoError(t, err)
	t.Cleanup(func() { c.Close() })
	return c
}

func (s *dsqlStandIn) fail(prefix string, kind dsqlFaultKind) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.faults = append(s.faults, &dsqlFault{prefix, kind})
}

// count returns how many statements with a prefix have arrived.
func (s *dsqlStandIn) count(prefix string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(slices.DeleteFunc(slices.Clone(s.executed), func(sql string) bool { return !strings.HasPrefix(sql, prefix) }))
}

func (s *dsqlStandIn) refusals() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.refused)
}

func (s *dsqlStandIn) dial(ctx context.Context, network, _ string) (net.Conn, error) {
	node, err := s.sim.Dial(ctx, network, s.sim.Node(1).Addr())
	if err != nil {
		return nil, err
	}
	client, proxy := net.Pipe()
	c := &dsqlSession{server: s, client: pgproto3.NewBackend(proxy, proxy), node: pgproto3.NewFrontend(node, node), texts: map[string]string{}}
	closeBoth := func() { _, _ = node.Close(), proxy.Close() }
	s.open.Add(1)
	s.running.Go(func() { // ends with either connection
		defer s.open.Add(-1)
		defer closeBoth()
		if c.logIn() {
			s.running.Go(func() { defer closeBoth(); c.forwardResponses() }) // ends with either connection
			c.forwardRequests()
		}
	})
	return client, nil
}

type dsqlSession struct {
	server *dsqlStandIn
	client *pgproto3.Backend
	node   *pgproto3.Frontend
	texts  map[string]string // of prepared statements
	// late is the dsqlFaultKind for the next ReadyForQuery.
	late atomic.Int32

	inBlock, hasDDL bool
	changedRows     int
}

func (c *dsqlSession) logIn() bool {
	m, err := c.client.ReceiveStartupMessage()
	startup, ok := m.(*pgproto3.StartupMessage)
	if err != nil || !ok {
		return false
	}
	if c.server.expiredToken.Swap(false) {
		c.client.Send(&pgproto3.ErrorResponse{Severity: "FATAL", Code: "08006", Message: "access denied"})
		_ = c.client.Flush() // the login is over either way
		return false
	}
	c.server.logins.Add(1)
	delete(startup.Parameters, "options")
	c.node.Send(startup)
	return c.node.Flush() == nil
}

func (c *dsqlSession) forwardRequests() {
	for {
		m, err := c.client.Receive()
		if err != nil {
			return
		}
		switch m := m.(type) {
		case *pgproto3.Parse:
			c.texts[m.Name], m.Query = m.Query, c.translate(m.Query)
		case *pgproto3.Bind:
			if refusal := c.judge(c.texts[m.PreparedStatement]); refusal != "" {
				m.PreparedStatement = "refuse " + refusal
			}
		case *pgproto3.Query:
			if refusal := c.judge(m.String); refusal != "" {
				m.String = `execute "refuse ` + refusal + `"`
			}
			m.String = c.translate(m.String)
			c.endImplicitTx()
		case *pgproto3.Sync:
			c.endImplicitTx()
		}
		c.node.Send(m)
		if c.node.Flush() != nil {
			return
		}
	}
}

// translate returns a text that the node can run.
func (c *dsqlSession) translate(sql string) string {
	if dsqlUnsupported.MatchString(sql) {
		return "select" // it is refused when it runs
	}
	return strings.NewReplacer("pg_catalog.version()", c.server.version, "sys.dsql_major_version()", c.server.majorVersion, " async ", " ").
		Replace(dsqlOwnSQL.ReplaceAllString(sql, "select"))
}

func (c *dsqlSession) endImplicitTx() {
	if !c.inBlock {
		c.hasDDL, c.changedRows = false, 0
	}
}

// judge returns the refusal of a statement, or "".
func (c *dsqlSession) judge(sql string) (refusal string) {
	s := c.server
	s.mu.Lock()
	defer s.mu.Unlock()
	s.executed = append(s.executed, sql)
	if refusal = c.applyRules(sql); refusal != "" {
		s.refused = append(s.refused, refusal+": "+sql)
		return refusal
	}
	i := slices.IndexFunc(s.faults, func(f *dsqlFault) bool { return strings.HasPrefix(sql, f.prefix) })
	if i < 0 {
		return ""
	}
	kind := s.faults[i].kind
	s.faults = slices.Delete(s.faults, i, i+1)
	if kind == unavailableAfter || kind == responseLost {
		c.late.Store(int32(kind))
	}
	return map[dsqlFaultKind]string{unavailableBefore: errUnavailable, internalError: errInternal}[kind]
}

func (c *dsqlSession) applyRules(sql string) (refusal string) {
	c.inBlock = strings.HasPrefix(sql, "begin") || c.inBlock && sql != "commit" && sql != "rollback"
	c.hasDDL = c.hasDDL || dsqlDDL.MatchString(sql)
	if count := dsqlRowCount.FindStringSubmatch(sql); count != nil {
		n, _ := strconv.Atoi(count[1] + count[2])
		c.changedRows += n
	} else if dsqlWrite.MatchString(sql) {
		c.changedRows++
	}
	switch {
	case sql == "rollback":
		return ""
	case dsqlUnsupported.MatchString(sql):
		return errUnsupported
	case c.hasDDL && c.changedRows > 0:
		return errMixed
	case c.changedRows > 3000, strings.HasPrefix(sql, "delete") && !strings.Contains(sql, " limit "):
		return errRowLimit
	default:
		return ""
	}
}

func (c *dsqlSession) forwardResponses() {
	for {
		m, err := c.node.Receive()
		if err != nil {
			return
		}
		late := dsqlFaultKind(c.late.Load())
		switch m := m.(type) {
		case *pgproto3.ParameterStatus:
			if strings.HasPrefix(m.Name, "simnode.") {
				continue
			}
			if m.Name == "server_version" {
				m.Value = "16.15"
			}
		case *pgproto3.ErrorResponse:
			if refusal := dsqlRefusal.FindStringSubmatch(m.Message); refusal != nil {
				*m = pgproto3.ErrorResponse{Severity: "ERROR", Code: refusal[1], Message: refusal[2]}
			}
		case *pgproto3.CommandComplete:
			if late != noFault && string(m.CommandTag) == "COMMIT" {
				continue
			}
		case *pgproto3.ReadyForQuery:
			c.late.Store(int32(noFault))
			if late == responseLost {
				return
			}
			if late == unavailableAfter {
				c.client.Send(&pgproto3.ErrorResponse{Severity: "ERROR", Code: errUnavailable[:5], Message: errUnavailable[6:]})
			}
		}
		c.client.Send(m)
		if c.client.Flush() != nil {
			return
		}
	}
}
