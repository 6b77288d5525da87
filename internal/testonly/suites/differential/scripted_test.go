package differential_test

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
)

// The tests in this file give TestDifferential's oracle fixed steps, so they don't depend
// on what a seed generates.

func requireNoViolation(t *testing.T, env setup, steps ...step) {
	t.Helper()
	log, _, found := compare(t, scenario{seed: 1, setup: env, sessionAttrs: "read-write", steps: steps})
	if found != nil {
		t.Fatalf("%s\n%s\nerror: %v", found.rule, strings.Join(log, "\n"), found.result.err)
	}
}

func work(kinds ...opKind) step { return step{text: fmt.Sprint(kinds), ops: kinds} }

func pause(length time.Duration) step {
	return step{text: fmt.Sprint("pause of ", length), pause: length}
}

func moveAddress(i int, to target) step {
	return change(func(e *environment) { e.addresses[i].target = to }, "db%d moves to %v; open connections stay", i, to)
}

func setLoginTime(i int, length time.Duration) step {
	return change(func(e *environment) { e.addresses[i].loginTime = length }, "a login at db%d takes %v", i, length).with(loginsSlowed)
}

// The first operation takes the prober's connection. The prober's next login leads to a
// standby, which must not cost the pool its connection to the primary.
func TestProberLoginAtStandbyKeepsConnectionsToPrimary(t *testing.T) {
	env := setup{servers: 2, targets: []target{thePrimary}, front: noPooler, dialer: plainDialer}
	for _, loginTime := range []time.Duration{0, 600 * time.Millisecond} {
		t.Run(fmt.Sprint("login time ", loginTime), func(t *testing.T) {
			requireNoViolation(t, env,
				work(opRead), moveAddress(0, aStandby), setLoginTime(0, loginTime),
				pause(5*time.Second), work(opWrite), pause(5*time.Second), work(opRead),
				moveAddress(0, thePrimary), work(opRead), pause(2*time.Second), work(opWrite))
		})
	}
}

// While logins are slow, the operations of a burst share the first connection. Each takes
// it as soon as it is released.
func TestBurstSharesConnectionWhileLoginsAreSlow(t *testing.T) {
	env := setup{servers: 1, targets: []target{thePrimary}, front: noPooler, dialer: plainDialer}
	requireNoViolation(t, env, setLoginTime(0, 15*time.Second), work(slices.Repeat([]opKind{opSlowRead}, 24)...))
}

// A standby that admits one client has refused its prober, and then stops. The prober's
// backoff must not hide that: the standby would keep the upgraded primary out.
func TestUpgradeOfFullServers(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	env := setup{servers: 2, targets: []target{0, 1}, front: noPooler, maxClients: 1, fullCode: "53300", dialer: plainDialer}
	for wait := 4 * time.Second; wait < 5*time.Second; wait += 100 * time.Millisecond {
		steps := upgrade(nil, env)
		stopAndUpgrade, startAll := steps[0], steps[1]
		requireNoViolation(t, env,
			work(opWrite), pause(2*time.Second), stopAndUpgrade, startAll, work(opPing), pause(wait), stopAndUpgrade, work(opPing))
	}
}

// An operation's login is the first to reach the upgraded server behind a pooler, because
// the prober backs off from an expired token.
func TestUpgradeBehindPoolerWhileProberBacksOff(t *testing.T) {
	env := setup{servers: 2, targets: []target{1, 0}, front: sessionPooler, dialer: plainDialer}
	refuse := func(how refusal) step {
		return change(func(e *environment) { e.addresses[0].refusal, e.addresses[1].refusal = how, how }, "logins fail with %q", how)
	}
	requireNoViolation(t, env, work(opPing), refuse("28P01"), upgrade(nil, env)[0], work(opPing), refuse(""), work(opWrite))
}

// A pooler without a server accepts logins, and ends each session at its first query. The
// rate of dials must not grow with the number of waiting operations.
func TestDialRateToPoolerWithoutServer(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	synctest.Test(t, func(t *testing.T) {
		s := scenario{seed: 1, setup: setup{servers: 1, targets: []target{thePrimary}, front: sessionPooler, dialer: plainDialer}}
		env := newEnvironment(t, s.setup)
		driver, err := openDriverClient(t, env, s)
		require.NoError(t, err)
		require.NoError(t, driver.ping(t.Context()))
		env.apply(func(e *environment) { e.primary.stop(true) })
		dials := func() (n int) {
			env.locked(func() { n = len(env.addresses[0].conns) })
			return n
		}

		var reads sync.WaitGroup
		for id := range int64(24) {
			reads.Go(func() {
				_, err := operation{kind: opRead, id: id}.run(within(t, time.Minute), driver)
				assert.NoError(t, err)
			})
		}
		time.Sleep(100 * time.Millisecond) // Each operation may dial once before it waits.
		before := dials()
		time.Sleep(2 * time.Second)
		assert.LessOrEqual(t, dials()-before, 100, "dials in two seconds")

		env.apply((*environment).startAll)
		start := time.Now()
		reads.Wait()
		assert.Less(t, time.Since(start), probeInterval)
	})
}

// The prober has seen a read-only default, and a trial has then found a session that writes. That
// looks like the work of a login hook, until a session turns out to be read-only again.
func TestPingAfterReadOnlyDefaultHasReturned(t *testing.T) {
	env := setup{servers: 1, targets: []target{thePrimary}, front: noPooler, dialer: plainDialer}
	steps := readOnlyDefault(nil, env)
	on, off := steps[0], steps[1]
	requireNoViolation(t, env, on, work(opRead), pause(1100*time.Millisecond), off, work(opWrite), on, work(opPing))
}

// The Ping has its connection examined for the fence, as that of a read-only server. By then the server is
// a writer again, and the connection must not keep the old default.
func TestExaminationAfterReadOnlyDefaultHasEnded(t *testing.T) {
	env := setup{servers: 1, targets: []target{thePrimary}, front: noPooler, dialer: plainDialer, fenced: true}
	steps := readOnlyDefault(nil, env)
	on, off := steps[0], steps[1]
	requireNoViolation(t, env, on, work(opRead), pause(1100*time.Millisecond), off, work(opPing), pause(time.Second), work(opWrite))
}

// An address that is always full never reports its role. It must not count as a writer for ever.
func TestReadOnlyDefaultBesideFullAddress(t *testing.T) {
	env := setup{servers: 2, targets: []target{0, 1}, front: noPooler, dialer: plainDialer}
	full := change(func(e *environment) { e.addresses[1].refusal = "53300" }, "db1 refuses logins with 53300")
	requireNoViolation(t, env, full, work(opWrite), readOnlyDefault(nil, env)[0], pause(time.Second), work(opSetAndWrite), work(opRead))
}

// The primary's address denies logins during an upgrade, so the standby shows the new cluster first.
// The primary's former identity must not keep it out for as long as its prober backs off.
func TestUpgradeWhileProberOfPrimaryBacksOff(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	env := setup{servers: 2, targets: []target{0, 1}, front: noPooler, dialer: plainDialer}
	for _, how := range []refusal{"28P01", "53300"} {
		refuse := func(how refusal) step {
			return change(func(e *environment) { e.addresses[0].refusal = how }, "logins at db0 fail with %q", how)
		}
		t.Run(string(how), func(t *testing.T) {
			steps := upgrade(nil, env)
			for wait := 5 * time.Second; wait < 6*time.Second; wait += probeInterval {
				requireNoViolation(t, env, work(opWrite), refuse(how), steps[0], work(opRead), steps[1], pause(wait), refuse(""), work(opWrite))
			}
		})
	}
}

// The address in use loses its connections and gets no new one, while its prober backs off. The
// server's other address takes over at once.
func TestAliasReplacesFullAddress(t *testing.T) {
	env := setup{servers: 1, targets: []target{thePrimary, thePrimary}, front: noPooler, dialer: plainDialer}
	refuse := func(first, second refusal) step {
		return change(func(e *environment) { e.addresses[0].refusal, e.addresses[1].refusal = first, second },
			"logins fail with %q and %q", first, second)
	}
	closeFirst := disruption(func(e *environment) { e.addresses[0].closeConns() }, "the connections of db0 are closed")
	for wait := 3 * time.Second; wait < 4*time.Second; wait += probeInterval {
		requireNoViolation(t, env, refuse("", closedPort), work(opRead), refuse("53300", ""), pause(wait), closeFirst, work(opRead))
	}
}

// The prober has the only place on a promoted server. The pool's backoff from that full server must
// not keep it from taking the prober's connection.
func TestPromotionOfFullStandby(t *testing.T) {
	env := setup{servers: 2, targets: []target{aStandby, thePrimary}, front: noPooler, maxClients: 1, fullCode: "53300", dialer: plainDialer}
	promotion := disruption(func(e *environment) { e.promote(false); e.startAll() }, "the standby is promoted")
	requireNoViolation(t, env, work(opSlowRead, opSlowRead, opSlowRead), pause(267*time.Millisecond), work(opReadWriteTx), promotion, work(opWrite), work(opSlowRead))
}

// The standby's pooler shows only after a slow login that its old cluster is gone. An operation
// without a deadline waits for that login, as it does with pgx.
func TestUpgradeWhileLoginsOfStandbyAreSlow(t *testing.T) {
	env := setup{servers: 2, targets: []target{1, 0}, front: transactionPooler, dialer: plainDialer}
	stop := disruption(func(e *environment) { e.primary.stop(false) }, "the primary stops")
	log, _, found := compare(t, scenario{seed: 1, setup: env, sessionAttrs: "read-write", noDeadline: true, steps: []step{
		work(opReadWriteTx), setLoginTime(0, 15*time.Second), stop, work(opRead), upgrade(nil, env)[0], work(opTx),
	}})
	require.Nil(t, found, strings.Join(log, "\n"))
}

// A trial finds that a superseded node, which the prober has as down, is the primary again.
func TestFormerPrimaryIsUsedAtOnceAfterItsPromotion(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	env := setup{servers: 3, targets: []target{1, 2, 0}, front: noPooler, dialer: plainDialer}
	twoFailovers := disruption(func(e *environment) { e.promote(true); e.promote(false) }, "two primaries fail")
	failback := disruption(func(e *environment) { e.startAll(); e.promote(true); e.startAll() }, "the first primary is promoted")
	for wait := time.Second; wait < 2*time.Second; wait += 100 * time.Millisecond {
		requireNoViolation(t, env, pause(time.Second), twoFailovers, pause(wait), failback, work(slices.Repeat([]opKind{opRead}, 24)...))
	}
}

// The only connection is older than any handle has proven, and logins have just become slow.
func TestWaitForReplacementEndsAfterTwoLoginTimes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		env := newEnvironment(t, setup{servers: 1, targets: []target{thePrimary}, front: noPooler, dialer: plainDialer})
		env.apply(setLoginTime(0, 100*time.Millisecond).change)
		cl, err := openDriverClient(t, env, scenario{seed: 1, databaseSQL: true})
		require.NoError(t, err)
		db := cl.(sqlClient).db
		require.NoError(t, db.Ping())
		virtualtime.Sleep(1500 * time.Millisecond)
		oldest, err := db.Conn(t.Context())
		require.NoError(t, err)
		defer oldest.Close()
		require.NoError(t, db.Ping())

		env.apply(setLoginTime(0, 15*time.Second).change)
		virtualtime.Sleep(15 * time.Second)
		began := time.Now()
		require.NoError(t, db.Ping())
		require.Less(t, time.Since(began), allowedDelay)
	})
}
