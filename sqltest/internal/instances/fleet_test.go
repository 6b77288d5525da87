package instances

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
)

// fleetSize is the number of processes. Two suffice for a split, and the third shows which of them is wrong.
const fleetSize = 3

// fleet is several processes that raise one counter on a mesh. Each update returns the counter's new value,
// so a value that is confirmed twice is a lost update.
type fleet struct {
	*mesh
	// first, second and third are the members in the default order. With two members, third is second.
	first, second, third *server
	hasTable             bool
	// keys are in the data source name of each process.
	keys []string
	// job is that of the next process.
	job       job
	processes [fleetSize]*process
	// isExcused marks the processes that awaitWriter doesn't wait for.
	isExcused [fleetSize]bool
	// phases has the ports of the candidates of each awaitWriter. No other server may confirm a write. Within
	// a phase the writes may move, as from the reserve that was ahead to the one that comes first.
	phases [][]int
	// incomplete has the servers that the test has kept from getting all commits.
	incomplete []*server
	// mayBeOvertaken has the servers that were down or behind at a move of the writes.
	mayBeOvertaken []*server

	mu    sync.Mutex
	calls []call
	log   strings.Builder
}

// newFleet prepares the counter, and starts no process.
func newFleet(t testing.TB, m *mesh, hasTable bool, keys ...string) *fleet {
	members := m.members()
	f := &fleet{mesh: m, first: members[0], second: members[1], third: members[min(2, len(members)-1)], hasTable: hasTable, keys: keys}
	if hasTable {
		m.install(t)
	}
	f.job = job{DSN: f.dsn(members), Run: m.newWorkload(t).(counter).run, Interval: counter{}.interval(), Timeout: 3 * time.Second}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("the order is %d, %d, %d; the calls:\n%s\nthe logs:\n%s", f.first.Port(), f.second.Port(), f.third.Port(), f.timeline(), f.logged())
		}
	})
	return f
}

// dsn lists servers with the fleet's keys, and that of the mesh's product.
func (f *fleet) dsn(servers []*server, keys ...string) string {
	return dsn(servers, slices.Concat(f.keys, keys, []string{f.key()})...)
}

// Write takes the log of a process.
func (f *fleet) Write(text []byte) (int, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.log.Write(text)
}

func (f *fleet) logged() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.log.String()
}

// start starts process i, in place of the one that runs.
func (f *fleet) start(t testing.TB, i int, dsn string) {
	if f.processes[i] != nil {
		f.processes[i].stop()
	}
	f.job.Instance++
	j := f.job
	j.DSN = dsn
	f.processes[i] = startProcess(t, j, func(c call) {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.calls = append(f.calls, c)
	}, f)
}

// startAll ends all processes, so that none remembers anything, and starts new ones.
func (f *fleet) startAll(t testing.TB) {
	f.stopAll()
	for i := range f.processes {
		f.start(t, i, f.job.DSN)
	}
}

func (f *fleet) stopAll() {
	var all sync.WaitGroup
	for _, p := range f.processes {
		if p != nil {
			all.Go(p.stop) // ends with the process
		}
	}
	all.Wait()
}

// begin starts all processes, and waits until they write on the first server.
func (f *fleet) begin(t testing.TB) {
	t.Helper()
	f.startAll(t)
	f.awaitWriter(t, f.first)
}

// callsSince returns the matching calls that began after a time, in the order of their ends.
func (f *fleet) callsSince(since time.Time, match func(call) bool) []call {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(f.calls), func(c call) bool { return c.Began.Before(since) || !match(c) })
}

func isWrite(c call) bool          { return !c.IsRead }
func isConfirmedWrite(c call) bool { return !c.IsRead && c.Err == "" }
func isFailedWrite(c call) bool    { return !c.IsRead && c.Err != "" }

// settleTimeout is many times what an election or a catch-up takes on a busy machine.
const settleTimeout = time.Minute

// awaitWriter waits until all processes have settled on one of some servers, and returns that server.
func (f *fleet) awaitWriter(t testing.TB, candidates ...*server) (writer *server) {
	t.Helper()
	since := time.Now()
	require.EventuallyWithT(t, func(t *assert.CollectT) {
		ports := map[int]bool{}
		for i, p := range f.processes {
			if f.isExcused[i] {
				continue
			}
			writes := f.callsSince(since, func(c call) bool { return isWrite(c) && c.Instance == p.Instance })
			require.GreaterOrEqual(t, len(writes), steadyWrites, "writes of instance %d", p.Instance)
			for _, c := range writes[len(writes)-steadyWrites:] {
				require.Empty(t, c.Err)
				ports[c.Port] = true
			}
		}
		i := slices.IndexFunc(candidates, func(s *server) bool { return ports[s.Port()] })
		require.True(t, len(ports) == 1 && i >= 0, "the writes go to %v", slices.Collect(maps.Keys(ports)))
		writer = candidates[i]
	}, settleTimeout, 50*time.Millisecond)
	var phase []int
	for _, s := range candidates {
		phase = append(phase, s.Port())
	}
	f.phases = append(f.phases, phase)
	return writer
}

// awaitFailedWrites waits until a write of each process has failed with an error that has all the words. It fails
// the test if any write is confirmed meanwhile.
func (f *fleet) awaitFailedWrites(t testing.TB, words ...string) {
	t.Helper()
	since := time.Now()
	endsWait := func(c call) bool {
		return c.Err == "" || !slices.ContainsFunc(words, func(word string) bool { return !strings.Contains(c.Err, word) })
	}
	for _, p := range f.processes {
		f.awaitCall(t, since, func(c call) bool { return isWrite(c) && c.Instance == p.Instance && endsWait(c) })
	}
	assert.Zero(t, len(f.callsSince(since, isConfirmedWrite)), "writes that should have waited")
}

// awaitReads waits until a read of each process has succeeded.
func (f *fleet) awaitReads(t testing.TB) {
	t.Helper()
	since := time.Now()
	for _, p := range f.processes {
		f.awaitCall(t, since, func(c call) bool { return c.IsRead && c.Err == "" && c.Instance == p.Instance })
	}
}

func (f *fleet) awaitCall(t testing.TB, since time.Time, match func(call) bool) call {
	t.Helper()
	require.Eventually(t, func() bool { return len(f.callsSince(since, match)) > 0 }, settleTimeout, 50*time.Millisecond)
	return f.callsSince(since, match)[0]
}

func (f *fleet) counterOn(t require.TestingT, s *server) int {
	return value[int](t, s, "select n from counters where run = $1", f.job.Run)
}

// whileReplicated calls fault at a moment when the receivers have all commits of the writer. The writes wait
// for a lock meanwhile. A failover would lose the writer's unsent commits.
func (f *fleet) whileReplicated(t testing.TB, writer *server, receivers []*server, fault func()) {
	lock, err := writer.admin.Begin()
	require.NoError(t, err)
	defer lock.Rollback() // its server may be gone
	_, err = lock.Exec("lock table counters in exclusive mode")
	require.NoError(t, err)
	for _, s := range receivers {
		s.await(t, "select n = $1 from counters where run = $2", f.counterOn(t, writer), f.job.Run)
	}
	fault()
}

// kill kills a writer whose commits the receivers have.
func (f *fleet) kill(t testing.TB, writer *server, receivers ...*server) {
	f.whileReplicated(t, writer, receivers, func() { require.NoError(t, writer.Kill()) })
}

// revive starts a server again, and waits until the mesh has caught up.
func (f *fleet) revive(t testing.TB, s *server) {
	require.NoError(t, s.Restart())
	f.awaitReplication(t)
}

// holdFor lets a fault last.
func holdFor(t testing.TB, seconds float64) {
	longtest.Elapse(t, time.Duration(seconds*float64(time.Second)))
}

// judge stops the processes. It fails the test if an update is lost, or a wrong server has confirmed one.
func (f *fleet) judge(t testing.TB) {
	t.Helper()
	f.stopAll()
	confirmed := f.callsSince(time.Time{}, isConfirmedWrite)
	slices.SortStableFunc(confirmed, func(a, b call) int { return cmp.Compare(a.N, b.N) })
	var ports []int
	values := map[int]bool{}
	for _, c := range confirmed {
		ports, values[c.N] = append(ports, c.Port), true
	}
	assert.Zero(t, len(confirmed)-len(values), "updates that were lost, of %d", len(confirmed))
	ports = slices.Compact(ports)
	assert.True(t, followsPhases(ports, f.phases), "the writes were confirmed by %v, and should follow %v", ports, f.phases)

	f.awaitReplication(t)
	for _, s := range f.servers {
		if f.hasTable && !slices.Contains(f.mayBeOvertaken, s) {
			assert.False(t, value[bool](t, s, isOvertakenSQL), "%s is overtaken", s.Addr())
		}
		if !slices.Contains(f.incomplete, s) {
			lost, _ := counter{f.job.Run}.damage(t, s, len(confirmed))
			assert.Zero(t, lost, "updates that are missing on %s", s.Addr())
		}
	}
	failed := f.callsSince(time.Time{}, isFailedWrite)
	for _, c := range failed {
		require.NotRegexp(t, "(?i)list only", c.Err)
	}
	t.Logf("%d updates confirmed, %d failed; longest pause %v", len(confirmed), len(failed), f.longestPause(time.Time{}).Round(10*time.Millisecond))
}

// followsPhases reports whether a sequence of writers passes through the phases, and never goes back.
// Within a phase, the writes may return to one of its servers once.
func followsPhases(ports []int, phases [][]int) bool {
	inPhase := 0
	for _, port := range ports {
		i := slices.IndexFunc(phases, func(phase []int) bool { return slices.Contains(phase, port) })
		if i < 0 {
			return false
		}
		if i > 0 {
			phases, inPhase = phases[i:], 0
		}
		if inPhase++; inPhase > len(phases[0])+1 {
			return false
		}
	}
	return true
}

func TestFollowsPhases(t *testing.T) {
	phases := [][]int{{1}, {1}, {2, 3}, {2}, {1}}
	assert.True(t, followsPhases([]int{1, 3, 2, 1}, phases))
	assert.False(t, followsPhases([]int{1, 2, 1, 2, 1}, phases), "a late write on the former writer")
	assert.False(t, followsPhases([]int{1, 4, 1}, phases), "a write on a stranger")
	assert.False(t, followsPhases([]int{1, 2, 3, 2, 3, 2, 1}, phases), "the writes flap between the reserves")
}

// longestPause returns the longest time without a confirmed write, among the writes that ended after a time.
func (f *fleet) longestPause(since time.Time) (longest time.Duration) {
	for _, c := range f.callsSince(time.Time{}, isConfirmedWrite) {
		if c.Ended.After(since) {
			longest, since = max(longest, c.Ended.Sub(cmp.Or(since, c.Ended))), c.Ended
		}
	}
	return longest
}

// timeline has a line for each write whose server or error differs from that of its instance's last one.
func (f *fleet) timeline() string {
	var text strings.Builder
	last := map[int]call{}
	for _, c := range f.callsSince(time.Time{}, isWrite) {
		if before, ok := last[c.Instance]; !ok || c.Port != before.Port || c.Err != before.Err {
			fmt.Fprintf(&text, "%s to %s instance %d: port %d, n %d %s\n", c.Began.Format("15:04:05.000"), c.Ended.Format("05.000"), c.Instance, c.Port, c.N, c.Err)
		}
		last[c.Instance] = c
	}
	return text.String()
}
