package instances

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
)

const instanceCount = 4

// workload is work that leaves wrong data if two nodes run it at once.
type workload interface {
	// interval is the length of a round. All instances write at the start of each round.
	interval() time.Duration
	// write returns the port of the server that has confirmed the write.
	write(ctx context.Context, db *sql.DB, instance, round int) (port int, err error)
	// damage counts and names what is wrong on a server after some confirmed writes.
	damage(t testing.TB, s *server, confirmed int) (count int, unit string)
}

// service is the instances of a program. They write until the test calls finish.
type service struct {
	cluster   deployment
	workload  workload
	began     time.Time
	instances [instanceCount]*instance

	mu sync.Mutex
	// writer is the server that must get the writes. During a move, former may get them too.
	writer, former *server
	// streaks counts each instance's latest writes that all went to writer.
	streaks [instanceCount]int
	// firstOnWriter is when writer confirmed its first write since the last move began, or zero.
	firstOnWriter time.Time
	result        result
}

type instance struct {
	db   *sql.DB
	stop func()
}

// result is what the instances have seen, and what they have left behind.
type result struct {
	// confirmed counts the writes that succeeded. Of those, strays went to a wrong server, and
	// duringMoves ended during a move.
	confirmed, strays, duringMoves int
	errs                           []error
	slowestCall                    time.Duration
	// overlap is the longest time for which both servers of a move confirmed writes.
	overlap time.Duration
	// damage is the number of lost updates or orphans on the server that has most.
	damage int
}

// dsn lists servers for the role app.
func dsn(servers []*server, keys ...string) string {
	var addrs []string
	for _, s := range servers {
		addrs = append(addrs, s.Addr())
	}
	return drivertest.WithParams("postgres://app:app@"+strings.Join(addrs, ",")+"/postgres?sslmode=disable", keys...)
}

func newService(t *testing.T, c deployment, writer *server) *service {
	return &service{cluster: c, workload: c.newWorkload(t), began: time.Now(), writer: writer}
}

func startService(t *testing.T, c deployment, writer *server, dsn string) *service {
	s := newService(t, c, writer)
	s.startAll(t, dsn)
	return s
}

// startAll starts all instances at once, and waits until they write.
func (s *service) startAll(t *testing.T, dsn string) {
	for i := range s.instances {
		s.start(t, i, dsn)
	}
	s.awaitWrites(t)
}

func applicationName(instance int) string { return fmt.Sprint("instance", instance) }

// start starts instance i, in place of the one that runs.
func (s *service) start(t *testing.T, i int, dsn string) {
	if old := s.instances[i]; old != nil {
		old.stop()
	}
	db, err := sql.Open("anywriter", drivertest.WithParams(dsn, "application_name="+applicationName(i)))
	require.NoError(t, err)
	running, cancel := context.WithCancel(t.Context())
	var loop sync.WaitGroup
	loop.Go(func() { // ends with stop
		for interval := s.workload.interval(); running.Err() == nil; {
			longtest.Elapse(t, interval-time.Since(s.began)%interval)
			s.write(t, db, i, int(time.Since(s.began)/interval))
		}
	})
	s.instances[i] = &instance{db: db, stop: func() {
		cancel()
		loop.Wait()
		assert.NoError(t, db.Close())
	}}
	t.Cleanup(s.instances[i].stop)
}

func (s *service) write(t *testing.T, db *sql.DB, instance, round int) {
	ctx, cancel := context.WithTimeout(t.Context(), hangTimeout)
	defer cancel()
	began := time.Now()
	port, err := s.workload.write(ctx, db, instance, round)

	s.mu.Lock()
	defer s.mu.Unlock()
	s.result.slowestCall = max(s.result.slowestCall, time.Since(began))
	if err != nil {
		if driver.OutcomeOf(err) != driver.Committed { // the fence confirms a commit, but can't return its port
			s.result.errs = append(s.result.errs, err)
		}
		return
	}
	s.result.confirmed++
	if s.former != nil {
		s.result.duringMoves++
	}
	if port == s.writer.Port() {
		s.streaks[instance]++
		s.firstOnWriter = cmp.Or(s.firstOnWriter, time.Now())
		return
	}
	s.streaks[instance] = 0
	if s.former == nil || port != s.former.Port() {
		s.result.strays++
		t.Logf("%v: instance %d wrote on port %d, not on %d", time.Since(s.began), instance, port, s.writer.Port())
	} else if !s.firstOnWriter.IsZero() {
		s.result.overlap = max(s.result.overlap, time.Since(s.firstOnWriter))
	}
}

// steadyWrites is the number of writes in a row after which an instance has settled on the writer.
const steadyWrites = 5

// awaitWrites waits until all instances have settled on the writer anew.
func (s *service) awaitWrites(t *testing.T) {
	t.Helper()
	s.mu.Lock()
	clear(s.streaks[:])
	s.mu.Unlock()
	eventually(t, func(t *assert.CollectT) {
		s.mu.Lock()
		defer s.mu.Unlock()
		assert.GreaterOrEqual(t, slices.Min(s.streaks[:]), steadyWrites, "writes in a row on %s: %v; %v", s.writer.Addr(), s.streaks, s.result)
	})
}

// rollOut replaces one instance after another.
func (s *service) rollOut(t *testing.T, dsn string) {
	t.Helper()
	for i := range s.instances {
		s.start(t, i, dsn)
		s.awaitWrites(t)
	}
}

// move calls cause, and waits until it has moved all instances to another writer.
func (s *service) move(t *testing.T, to *server, cause func()) {
	t.Helper()
	s.mu.Lock()
	s.former, s.writer = s.writer, to
	s.firstOnWriter = time.Time{}
	s.mu.Unlock()
	cause()
	s.awaitWrites(t)
	s.mu.Lock()
	s.former = nil
	s.mu.Unlock()
}

// finish stops the instances once they have settled, and judges their work.
func (s *service) finish(t *testing.T) result {
	t.Helper()
	s.awaitWrites(t)
	s.stop()
	return s.judge(t)
}

func (s *service) stop() {
	for _, instance := range s.instances {
		instance.stop()
	}
}

// judge counts the damage of a stopped service. It fails the test if a write has gone to a wrong server.
func (s *service) judge(t *testing.T) result {
	t.Helper()
	s.cluster.awaitReplication(t)
	var count int
	var unit string
	for _, member := range s.cluster.members() {
		count, unit = s.workload.damage(t, member, s.result.confirmed)
		s.result.damage = max(s.result.damage, count)
	}
	t.Logf("%d %s; %v", s.result.damage, unit, s.result)
	assert.Zero(t, s.result.strays, "writes on a wrong server")
	return s.result
}

func (r result) String() string {
	text := fmt.Sprintf("%d confirmed, %d on a wrong server, %d failed; slowest call %v",
		r.confirmed, r.strays, len(r.errs), r.slowestCall.Round(10*time.Millisecond))
	if r.duringMoves > 0 {
		text += fmt.Sprintf("; overlap %v", r.overlap.Round(10*time.Millisecond))
	}
	if len(r.errs) > 0 {
		text += fmt.Sprintf("; first error: %v", r.errs[0])
	}
	return text
}

// assertUnharmed checks that no call has failed, and that the data is right.
func (r result) assertUnharmed(t *testing.T) {
	t.Helper()
	assert.Empty(t, r.errs)
	assert.Zero(t, r.damage, "lost updates or orphans")
}
