package multimaster

import (
	"context"
	"database/sql"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"

	_ "github.com/jackc/pgx/v5/stdlib"
)

var withPgx = flag.Bool("multimaster.pgx", false, "also run the faults with pgx and without the fence, to compare them")

// faultDuration is three times as long as the nodes need to notice a silent one.
const faultDuration = 6 * time.Second

// faults each hit node i, and return what ends them.
var faults = []struct {
	name  string
	begin func(m *drivertest.Multimaster, i int) (end func() error, err error)
}{
	{"crash", func(m *drivertest.Multimaster, i int) (func() error, error) {
		return m.Nodes[i].Restart, m.Nodes[i].Kill()
	}},
	{"freeze", func(m *drivertest.Multimaster, i int) (func() error, error) {
		return m.Nodes[i].Thaw, m.Nodes[i].Freeze()
	}},
	{"restart", func(m *drivertest.Multimaster, i int) (func() error, error) {
		return func() error { return nil }, m.Nodes[i].Restart()
	}},
	{"cut off", func(m *drivertest.Multimaster, i int) (func() error, error) {
		rejoin := m.Isolate(i)
		return func() error { rejoin(); return nil }, nil
	}},
}

// TestFaults runs transfers while the first node fails and returns. That node is the one that pgx
// uses, and the one writer.
//
// This command compares RunTx with pgx by failed transfers, unknown ones, and the longest time without a
// commit. The program on pgx retries conflicts, and an error of its COMMIT counts as unknown.
//
//	ANYWRITER_MULTIMASTER_BIN=… go test ./sqltest/internal/multimaster -run TestFaults -multimaster.pgx -v -timeout 20m
func TestFaults(t *testing.T) {
	for _, fault := range faults {
		for _, program := range programs() {
			t.Run(fault.name+"/"+program.name, func(t *testing.T) {
				m, n := startRealAndSlow(t)
				b := startBank(t, n, program)
				longtest.Elapse(t, time.Second)
				end, err := fault.begin(m, 0)
				require.NoError(t, err)
				longtest.Elapse(t, faultDuration)
				require.NoError(t, end())
				m.AwaitOnline(t)
				longtest.Elapse(t, time.Second)
				b.stop()
				t.Log(b.summary())
				for _, s := range m.Nodes {
					b.check(t, drivertest.OpenDSN(t, s.DSN()))
				}
				if program.fenced {
					assert.Empty(t, b.errs)
				}
			})
		}
	}
}

// program is a way to run transactions.
type program struct {
	name string
	open func(testing.TB, nodes) *sql.DB
	run  func(context.Context, *sql.DB, func(context.Context, *sql.Tx) error) error
	// lock is set if a transfer first locks a row.
	fenced, lock bool
}

// spreadWrites sends writes to all nodes. Without a balancer they go to the one writer.
const spreadWrites = "balancer=p2c"

func programs() []program {
	fenced := func(t testing.TB, n nodes) *sql.DB { return n.openProbing(t, "commit_fence=table") }
	spreadFenced := func(t testing.TB, n nodes) *sql.DB { return n.openProbing(t, "commit_fence=table", spreadWrites) }
	all := []program{
		{name: "fence table", open: fenced, run: runTx, fenced: true},
		{name: "spread, fence table", open: spreadFenced, run: runTx, fenced: true},
		{name: "spread, fence table and FOR UPDATE", open: spreadFenced, run: runTx, fenced: true, lock: true},
		{name: "fence table behind one address", open: func(t testing.TB, n nodes) *sql.DB { return fenced(t, n.behindOneAddress(t)) }, run: runTx, fenced: true},
	}
	if !*withPgx {
		return all
	}
	return append(all,
		program{name: "spread, no fence", open: func(t testing.TB, n nodes) *sql.DB { return n.openProbing(t, spreadWrites) }, run: runTx},
		program{name: "pgx", open: openPgx, run: retryConflicts},
		program{name: "pgx behind one address", open: func(t testing.TB, n nodes) *sql.DB { return openPgx(t, n.behindOneAddress(t)) }, run: retryConflicts},
	)
}

func runTx(ctx context.Context, db *sql.DB, fn func(context.Context, *sql.Tx) error) error {
	return driver.RunTx(ctx, db, nil, fn)
}

func openPgx(t testing.TB, n nodes) *sql.DB {
	db := openDB(t, "pgx", n.dsn())
	db.SetMaxIdleConns(workers)
	return db
}

// errAtCommit marks an error of pgx's Commit, whose outcome the program doesn't know.
var errAtCommit = errors.New("at COMMIT")

// retryConflicts is the loop that a careful user of pgx writes.
func retryConflicts(ctx context.Context, db *sql.DB, fn func(context.Context, *sql.Tx) error) error {
	for {
		tx, err := db.BeginTx(ctx, nil)
		if err != nil {
			return err
		}
		if err = fn(ctx, tx); err != nil {
			_ = tx.Rollback()
		} else if err = tx.Commit(); err != nil {
			err = fmt.Errorf("%w: %w", errAtCommit, err)
		}
		refusal, ok := errors.AsType[*pgconn.PgError](err)
		if !ok || refusal.Code != "40001" && refusal.Code != "40P01" {
			return err
		}
	}
}

const (
	workers  = 8
	accounts = 1000
)

// bank moves money between accounts, and records each transfer in a table without a unique key on
// its number.
type bank struct {
	stop func()

	mu sync.Mutex
	// committed and unknown have the transfers that have ended so. errs has the errors of all others.
	committed, unknown map[int64]bool
	errs               []error
	lastSuccess        time.Time
	longestPause       time.Duration
}

func startBank(t *testing.T, n nodes, p program) *bank {
	n.exec(t,
		"create table accounts (id int primary key, balance int not null)",
		fmt.Sprintf("insert into accounts select generate_series(1, %d), 0", accounts),
		"create table transfers (row uuid primary key default gen_random_uuid(), number int8 not null)",
		"grant all on accounts, transfers to app")
	db := p.open(t, n)
	b := &bank{committed: map[int64]bool{}, unknown: map[int64]bool{}, lastSuccess: time.Now()}
	var numbers atomic.Int64
	var stopped atomic.Bool
	var all sync.WaitGroup
	for w := range workers {
		all.Go(func() { // ends with stop
			random := rand.New(rand.NewPCG(1, uint64(w)))
			for !stopped.Load() {
				ctx, cancel := context.WithCancel(context.Background())
				if w%2 == 0 { // the retries have other limits then
					cancel()
					ctx, cancel = context.WithTimeout(context.Background(), 30*time.Second)
				}
				number, from := numbers.Add(1), 1+random.IntN(accounts-1)
				err := p.run(ctx, db, transfer(number, from, from+1+random.IntN(accounts-from), p.lock))
				cancel()
				b.record(number, err)
				if err != nil {
					longtest.Elapse(t, 50*time.Millisecond) // the next request
				}
			}
		})
	}
	b.stop = func() {
		stopped.Store(true)
		all.Wait()
	}
	t.Cleanup(b.stop)
	return b
}

func transfer(number int64, from, to int, lock bool) func(context.Context, *sql.Tx) error {
	statements := []string{
		fmt.Sprintf("insert into transfers (number) values (%d)", number),
		fmt.Sprintf("select from accounts where id = %d for update", from),
		fmt.Sprintf("update accounts set balance = balance - 1 where id = %d", from),
		fmt.Sprintf("update accounts set balance = balance + 1 where id = %d", to),
	}
	return func(ctx context.Context, tx *sql.Tx) error {
		for i, statement := range statements {
			if i == 1 && !lock {
				continue
			}
			if _, err := tx.ExecContext(ctx, statement); err != nil {
				return err
			}
		}
		return nil
	}
}

func (b *bank) record(number int64, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if err == nil {
		b.committed[number] = true
		b.longestPause, b.lastSuccess = max(b.longestPause, time.Since(b.lastSuccess)), time.Now()
		return
	}
	b.errs = append(b.errs, err)
	if driver.OutcomeOf(err) == driver.CommitSent || errors.Is(err, errAtCommit) {
		b.unknown[number] = true
	}
}

func (b *bank) summary() string {
	return fmt.Sprintf("%d committed, %d failed, %d unknown; longest pause %v",
		len(b.committed), len(b.errs)-len(b.unknown), len(b.unknown), b.longestPause.Round(100*time.Millisecond))
}

// check compares the rows of one node with the outcomes.
func (b *bank) check(t *testing.T, db *sql.DB) {
	assert.Equal(t, "0", value(t, db, "select sum(balance) from accounts"))
	rows, err := db.Query("select number, count(*) from transfers group by 1")
	require.NoError(t, err)
	found := 0
	for rows.Next() {
		var number, times int64
		require.NoError(t, rows.Scan(&number, &times))
		assert.EqualValues(t, 1, times, "transfer %d", number)
		assert.True(t, b.committed[number] || b.unknown[number], "transfer %d was reported as failed", number)
		if b.committed[number] {
			found++
		}
	}
	require.NoError(t, rows.Err())
	assert.NotZero(t, found)
	assert.Equal(t, len(b.committed), found, "transfers are lost")
}

// While the members change, each node may be offline for a moment. That must not move the one writer.
func TestLockHoldsWhileAnotherNodeFails(t *testing.T) {
	m, n := startRealAndSlow(t)
	f := newLockFixture(t, n)
	holder, err := n.openProbing(t).Conn(t.Context())
	require.NoError(t, err)
	defer holder.Close()
	require.Equal(t, "true", value(t, holder, "select pg_try_advisory_lock(7)"))

	rival := n.openProbing(t)
	var stopped atomic.Bool
	var all sync.WaitGroup
	defer all.Wait()
	defer stopped.Store(true)
	all.Go(func() { // ends with the test
		for !stopped.Load() {
			var granted bool
			if !assert.NoError(t, rival.QueryRow("select pg_try_advisory_xact_lock(7)").Scan(&granted)) || !assert.False(t, granted) {
				return
			}
			longtest.Elapse(t, 5*time.Millisecond)
		}
	})
	for i, fault := range faults {
		end, err := fault.begin(m, (f.index+1+i%2)%3)
		require.NoError(t, err)
		longtest.Elapse(t, faultDuration)
		require.NoError(t, end())
		m.AwaitOnline(t)
	}
}
