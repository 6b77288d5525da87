package unchanged

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// client is a driver with the keys of its DSN.
type client struct{ name, keys string }

var (
	noKeys = client{"anywriter", ""}
	fenced = client{"with the fence", "&commit_fence=table"}
	// pgxClient skips a node that takes no writes, and one that doesn't respond.
	pgxClient = client{"pgx", "&target_session_attrs=read-write&connect_timeout=2"}
)

func (c client) dsn(addrs []string) string {
	return "postgres://postgres@" + strings.Join(addrs, ",") + "/postgres?sslmode=disable" + c.keys
}

const (
	defaultBurstInterval = 250 * time.Millisecond
	// jobTime is how long a job runs under bursts. So several workers hold a job at once.
	jobTime = 10 * time.Millisecond
	// calmTime is how long the bursts run before a fault, and after the cluster is whole again.
	calmTime = 2 * time.Second
)

// testbed is a cluster of three nodes, and the faults that it can have.
type testbed struct {
	addrs []string
	// idSQL gives the ID of the node that runs it. ids has those of all nodes, in the order of addrs.
	idSQL string
	ids   []string
	// dial is nil for TCP.
	dial func(ctx context.Context, network, addr string) (net.Conn, error)
	// awaitWhole waits until all nodes work.
	awaitWhole func(*testing.T)
	faults     map[string]fault
	// burstInterval is zero for defaultBurstInterval.
	burstInterval time.Duration
	// programs counts the programs so far. Each has tables of its own.
	programs int
}

// portSQL is the idSQL of real servers.
const portSQL = "select inet_server_port()"

// addServer adds a real server.
func (b *testbed) addServer(addr string) {
	_, port, _ := net.SplitHostPort(addr)
	b.addrs = append(b.addrs, addr)
	b.ids = append(b.ids, port)
}

func (b *testbed) installFence(t *testing.T) {
	require.NoError(t, cluster.InstallFence(t.Context(), b.config(t, drivertest.Patient(fenced.dsn(b.addrs)))))
}

func (b *testbed) config(t *testing.T, dsn string) driver.Config {
	config := drivertest.Config(t, dsn)
	if b.dial != nil {
		config.DialFunc = b.dial
	}
	return config
}

func (b *testbed) pgxConfig(t *testing.T, dsn string) *pgx.ConnConfig {
	config, err := pgx.ParseConfig(dsn)
	require.NoError(t, err)
	if b.dial != nil {
		config.DialFunc = b.dial
	}
	return config
}

// open opens a pool for the length of the test.
func (b *testbed) open(t *testing.T, c client, addrs []string) (db *sql.DB) {
	if c == pgxClient {
		db = stdlib.OpenDB(*b.pgxConfig(t, c.dsn(addrs)))
	} else {
		db = sql.OpenDB(driver.NewConnector(b.config(t, c.dsn(addrs))))
	}
	t.Cleanup(func() { _ = db.Close() }) // a server may have been killed
	db.SetMaxOpenConns(poolSize)
	db.SetMaxIdleConns(poolSize)
	return db
}

// startPrograms starts a shop and a queue, each with a pool of its own.
func (b *testbed) startPrograms(t *testing.T, c client, addrs []string, jobTime time.Duration) []*load {
	b.programs++
	prefix := fmt.Sprintf("p%d_", b.programs)
	shopDB, queueDB := b.open(t, c, addrs), b.open(t, c, addrs)
	return []*load{
		{program: newShop(t, shopDB, prefix), db: shopDB},
		{program: newQueue(t, queueDB, prefix, jobTime), db: queueDB},
	}
}

// writerOf returns the index of the node on which a plain transaction of db runs.
func (b *testbed) writerOf(t *testing.T, db *sql.DB) int {
	tx, err := db.BeginTx(t.Context(), nil)
	require.NoError(t, err)
	defer tx.Rollback()
	var id string
	require.NoError(t, tx.QueryRow(b.idSQL).Scan(&id))
	require.Contains(t, b.ids, id)
	return slices.Index(b.ids, id)
}

// writerFirst returns the index of the node to which the driver sends plain transactions, and the
// addresses beginning with that node's. With that list pgx writes there too.
func (b *testbed) writerFirst(t *testing.T, addrs []string) (int, []string) {
	db := b.open(t, noKeys, addrs)
	defer db.Close()
	i := b.writerOf(t, db)
	return i, slices.Concat(addrs[i:], addrs[:i])
}

// noFault is the name of the fault in a run that has none.
const noFault = "none"

// run sends bursts to the programs of all clients at once, and returns a tally for each client. The
// fault begins offset after a burst, on the node where all of them write.
func (b *testbed) run(t *testing.T, faultName string, offset time.Duration, clients ...client) map[client]tally {
	f := b.faults[faultName]
	addrs := b.addrs
	if f.via != nil {
		addrs = f.via
	}
	b.awaitWhole(t)
	writer, pgxAddrs := b.writerFirst(t, addrs)
	loadsOf := map[client][]*load{}
	var loads []*load
	for _, c := range clients {
		if c == pgxClient {
			loadsOf[c] = b.startPrograms(t, c, pgxAddrs, jobTime)
		} else {
			loadsOf[c] = b.startPrograms(t, c, addrs, jobTime)
		}
		loads = append(loads, loadsOf[c]...)
	}

	traffic := startBursts(loads, cmp.Or(b.burstInterval, defaultBurstInterval))
	defer traffic.stop()
	longtest.Elapse(t, calmTime)
	var hit span
	if faultName != noFault {
		for _, l := range loads {
			require.Equal(t, writer, b.writerOf(t, l.db), "the fault would miss a program's writes")
		}
		hit = b.play(t, f, writer, func() {
			<-traffic.began
			longtest.Elapse(t, offset)
		})
	}
	longtest.Elapse(t, calmTime)
	traffic.stop()

	tallies := map[client]tally{}
	for c, loads := range loadsOf {
		tallies[c] = b.audit(t, hit, loads...)
	}
	return tallies
}

// play begins a fault when wait returns, and waits until the cluster is whole again. A restart or a
// switchover takes effect some time after it was asked for, so an idle session shows the moment.
func (b *testbed) play(t *testing.T, f fault, node int, wait func()) (hit span) {
	witness, err := pgx.ConnectConfig(t.Context(), b.pgxConfig(t, noKeys.dsn(b.addrs[node:node+1])))
	require.NoError(t, err)
	ctx, tookEffect := context.WithCancel(t.Context())
	defer tookEffect()
	ended := make(chan time.Time, 1)
	go func() { // ends with the session, or with ctx
		_, _ = witness.WaitForNotification(ctx)
		ended <- time.Now()
		_ = witness.PgConn().Conn().Close()
	}()

	wait()
	hit.from = time.Now()
	finish := f.begin(t, node)
	tookEffect()
	hit.to = <-ended
	finish()
	b.awaitWhole(t)
	return hit
}

// audit sums up loads that have ended. It reads their tables through pgx.
func (b *testbed) audit(t *testing.T, hit span, loads ...*load) (sum tally) {
	db := b.open(t, pgxClient, b.addrs)
	defer db.Close()
	for _, l := range loads {
		s := tallyOf(l.requests, hit)
		s.damage = l.audit(t, db)
		sum.add(s)
	}
	return sum
}
