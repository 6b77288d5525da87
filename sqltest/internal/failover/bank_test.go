package failover

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/fence"
	"github.com/anywriter/anywriter/sqltest/check"
	"github.com/anywriter/anywriter/sqltest/history"
	"github.com/anywriter/anywriter/sqltest/workload"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// deadline is the time of one transfer: several failovers on a busy machine.
const deadline = time.Minute

var rules = check.BankRules{Accounts: 100, Initial: 1000}

// program is an application with a bank of its own.
type program struct {
	name, driver, dsn string
}

func dsn(hosts, keys string) string {
	return "postgres://postgres@" + hosts + "/postgres?sslmode=disable" + keys
}

func ours(name, hosts, keys string) program { return program{name, "anywriter", dsn(hosts, keys)} }

func pgx(name, hosts string) program {
	return program{name, "pgx", dsn(hosts, "&target_session_attrs=read-write&connect_timeout=2")}
}

// fences are the driver without and with each fence.
func fences(hosts string) []program {
	return []program{
		ours("no keys", hosts, ""),
		ours("commit_fence=xid", hosts, "&commit_fence=xid"),
		ours("commit_fence=table", hosts, "&commit_fence=table"),
	}
}

// transact runs a transfer as the program would: pgx once, the driver by RunTx. The end of
// the run doesn't cancel a transfer, so that every error is one of the fault.
func (p program) transact(ctx context.Context, db *sql.DB, opts *sql.TxOptions, fn func(context.Context, *sql.Tx) error) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), deadline)
	defer cancel()
	if p.driver == "pgx" {
		return workload.PlainTx(ctx, db, opts, fn)
	}
	return driver.RunTx(ctx, db, &driver.TxOptions{TxOptions: *opts}, fn)
}

// bank is the bank of one program.
type bank struct {
	*workload.Bank
	program
	config workload.BankConfig
}

type banks []bank

// openBanks makes each program's tables on the given servers.
func openBanks(t *testing.T, programs []program, servers ...*sql.DB) (all banks) {
	for i, p := range programs {
		b := bank{program: p, config: workload.BankConfig{Accounts: rules.Accounts, Initial: rules.Initial, Config: workload.Config{
			DB: open(t, p.driver, fmt.Sprint(p.dsn, "&application_name=bank", i)), Table: fmt.Sprint("bank", i), Tx: p.transact,
			Clients: 4, Rate: 10, Duration: time.Hour, Timeout: deadline, Seed: 1,
		}}}
		for _, server := range servers {
			b.Bank = b.at(t, server)
			require.NoError(t, b.Setup(t.Context()))
		}
		all = append(all, b)
	}
	return all
}

// at returns a workload that makes and reads the bank's tables on one server.
func (b bank) at(t *testing.T, server *sql.DB) *workload.Bank {
	b.config.Control = server
	w, err := workload.NewBank(b.config)
	require.NoError(t, err)
	return w
}

// final reads the bank's tables on one server.
func (b bank) final(t *testing.T, server *sql.DB) check.BankFinal {
	final, err := b.at(t, server).Final(t.Context())
	require.NoError(t, err)
	return final
}

// run makes transfers before, during and after a fault.
func (all banks) run(t *testing.T, fault func()) {
	var running sync.WaitGroup
	defer running.Wait()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	for _, b := range all {
		running.Go(func() { assert.ErrorIs(t, b.Run(ctx), context.Canceled) }) // ends with ctx
	}
	all.progress(t)
	fault()
	all.progress(t)
}

// progress waits until every program has made twenty more transfers.
func (all banks) progress(t *testing.T) {
	t.Helper()
	before := make([]int, len(all))
	for i, b := range all {
		before[i] = len(b.transfers()[history.OK])
	}
	eventually(t, func(t *assert.CollectT) {
		for i, b := range all {
			assert.GreaterOrEqual(t, len(b.transfers()[history.OK]), before[i]+20, "transfers of %s", b.name)
		}
	})
}

// awaitAll waits until every program has a session on the server with the given wait event.
func (all banks) awaitAll(t *testing.T, server *sql.DB, event string) {
	t.Helper()
	const waiting = "select count(distinct application_name) from pg_stat_activity where wait_event = $1 and application_name like 'bank%'"
	eventually(t, func(t *assert.CollectT) { assert.Equal(t, len(all), number(t, server, waiting, event)) })
}

// ours returns the banks that use the driver.
func (all banks) ours() (out banks) {
	for _, b := range all {
		if b.driver != "pgx" {
			out = append(out, b)
		}
	}
	return out
}

func (b bank) transfers() map[history.Outcome][]history.Op {
	by := map[history.Outcome][]history.Op{}
	for _, op := range b.History() {
		if op.Kind == history.Transfer {
			by[op.Outcome] = append(by[op.Outcome], op)
		}
	}
	return by
}

// judge logs the program's figures. With the driver no promise may be broken and no transfer
// may fail, and with the fence's table no outcome may stay unknown.
func (b bank) judge(t *testing.T, v *check.Verdict) {
	t.Helper()
	by := b.transfers()
	failed, unknown := append(by[history.Aborted], by[history.SafeFailure]...), by[history.Unknown]
	t.Logf("%-20s %4d transfers, %3d failed, %d unknown (%d committed), longest pause %4.1f s, broken: %v",
		b.name, len(by[history.OK]), len(failed), len(unknown), v.UnknownApplied, b.Stats().LongestGap.Seconds(), v.Broken)
	if b.driver == "pgx" {
		return
	}
	assert.NoError(t, v.Err(""), b.name)
	if strings.Contains(b.dsn, "commit_fence=table") {
		failed = append(failed, unknown...)
	}
	if len(failed) > 0 {
		t.Errorf("%s: %d transfers ended in an error, the first in: %v", b.name, len(failed), failed[0].Err)
	}
}

// judge compares what the programs were told with the tables on a server.
func (all banks) judge(t *testing.T, server *sql.DB) {
	t.Helper()
	for _, b := range all {
		b.judge(t, check.Bank(rules, b.History(), b.final(t, server)))
	}
}

func open(t testing.TB, driver, dsn string) *sql.DB {
	db, err := sql.Open(driver, dsn)
	require.NoError(t, err)
	t.Cleanup(func() { _ = db.Close() }) // a server may have been killed
	return db
}

// direct connects to one server without the driver, anew for each statement.
func direct(t testing.TB, addr string) *sql.DB {
	db := open(t, "pgx", dsn(addr, ""))
	db.SetMaxIdleConns(0)
	return db
}

func exec(t testing.TB, db *sql.DB, statements ...string) {
	t.Helper()
	for _, statement := range statements {
		_, err := db.ExecContext(t.Context(), statement)
		require.NoError(t, err, statement)
	}
}

func number(t require.TestingT, db *sql.DB, query string, args ...any) (n int) {
	require.NoError(t, db.QueryRow(query, args...).Scan(&n))
	return n
}

func installFence(t testing.TB, db *sql.DB) {
	exec(t, db, fence.Table{Schema: "anywriter", Name: "fence"}.Install()...)
}

func eventually(t *testing.T, condition func(*assert.CollectT)) {
	t.Helper()
	require.EventuallyWithT(t, condition, 2*deadline, 50*time.Millisecond)
}
