package differential_test

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

// service is several instances of a program, on a cluster where one node must get all writes. All times
// count from the beginning of its run.
type service struct {
	seed        uint64
	replication replicationKind
	// byIdentity and byUptime have the numbers of the servers, in those two orders at the beginning.
	byIdentity, byUptime []int

	// All instances have the same keys.
	order         writerOrder
	failoverDelay time.Duration
	limitsWriters bool
	limitsLag     bool

	instances []instance
	// incidents are in the order of their beginnings. Only an incident of the last of three servers
	// overlaps with another.
	incidents []incident
	length    time.Duration
	// lags and reconnectDelays are by the number of the server. A generated service has none.
	lags            map[int]lagScript
	reconnectDelays map[int]time.Duration
}

// lagScript returns a server's lag at a time, and whether its subscriptions are streaming.
type lagScript func(at time.Duration) (lag time.Duration, streaming bool)

// writerOrder is a value of writer_order.
type writerOrder string

const (
	identityOrder writerOrder = "identity"
	listedOrder   writerOrder = "listed"
	uptimeOrder   writerOrder = "uptime"
)

const defaultFailoverDelay = 3 * time.Second

// period is a part of a run, with both of its ends.
type period struct{ from, to time.Duration }

func (p period) length() time.Duration          { return p.to - p.from }
func (p period) contains(at time.Duration) bool { return p.from <= at && at <= p.to }
func (p period) overlaps(other period) bool     { return p.from <= other.to && other.from <= p.to }
func (p period) String() string {
	return fmt.Sprintf("%.3f to %.3f", p.from.Seconds(), p.to.Seconds())
}

// instance is one process of a service, with a sql.DB or a cluster.Cluster. It retries nothing.
type instance struct {
	number int
	// life is when the instance runs, and unused when it makes no calls.
	life, unused period
	databaseSQL  bool
	program      sqlProgram
	// hosts has the numbers of the servers in the order of the DSN, and distances the round trip to each server.
	hosts     []int
	distances []time.Duration

	workers int
	ops     []opKind
	// pause is the mean time between two calls of a worker.
	pause time.Duration
	// deadline is the timeout of each call, or 0.
	deadline time.Duration
}

func (in instance) listsBefore(a, b int) bool {
	return slices.Index(in.hosts, a) < slices.Index(in.hosts, b)
}

// roundTrips returns the time of some round trips to the farthest server.
func (in instance) roundTrips(n int) time.Duration {
	return time.Duration(n) * (roundTripTime + slices.Max(in.distances))
}

func (in instance) String() string {
	api := "cluster.Cluster"
	if in.databaseSQL {
		api = in.program.String()
	}
	return fmt.Sprintf("instance %d runs from %v, unused from %v; %s; hosts %v; round trips by server %v; %d workers run %q every %v; deadline %v",
		in.number, in.life, in.unused, api, in.hosts, in.distances, in.workers, in.ops, in.pause, in.deadline)
}

func durationUpTo(random *rand.Rand, limit time.Duration) time.Duration {
	return time.Duration(random.Int64N(int64(limit) + 1))
}

func generateService(seed uint64) *service {
	random := rand.New(rand.NewPCG(seed, 7))
	// The lengths have no common divisor, so any 20 seeds in a row have each pair.
	replications := []replicationKind{subscriptionMesh, pglogicalMesh, multimasterNodes, serverCopies, pglogicalMesh}
	orders := []writerOrder{identityOrder, identityOrder, listedOrder, uptimeOrder}
	s := &service{
		seed:          seed,
		replication:   replications[seed%uint64(len(replications))],
		order:         orders[seed%uint64(len(orders))],
		failoverDelay: defaultFailoverDelay,
		limitsWriters: random.IntN(3) == 0,
	}
	s.limitsLag = s.replication.isMesh() && random.IntN(3) == 0
	if random.IntN(3) == 0 {
		s.failoverDelay = pick(random, 0, 1500*time.Millisecond, 8*time.Second)
	}
	servers := pick(random, 2, 3, 3)
	if s.replication == multimasterNodes {
		servers = 3
	}
	s.byIdentity, s.byUptime = random.Perm(servers), random.Perm(servers)
	if s.replication == serverCopies {
		slices.Sort(s.byIdentity) // copies differ only by their addresses
	}
	s.instances = make([]instance, pick(random, 2, 2, 3, 3, 4, 4, 5, 6, 7, 8))
	for i := range s.instances {
		s.instances[i] = s.generateInstance(random, i)
	}
	s.length = 3 * time.Second
	for range pick(random, 1, 1, 2) {
		s.addIncident(random)
	}
	for i := range s.instances {
		s.schedule(random, &s.instances[i])
	}
	return s
}

// generateInstance returns an instance without its times. Instance 0 writes often, so that the stray
// writes of any other have a rival.
func (s *service) generateInstance(random *rand.Rand, number int) instance {
	in := instance{
		number:      number,
		databaseSQL: random.IntN(3) > 0,
		hosts:       random.Perm(len(s.byIdentity)),
		distances:   make([]time.Duration, len(s.byIdentity)),
		workers:     pick(random, 1, 1, 2, 4),
		ops:         append(someOf(random, opWrite, opTx, opRead), pick(random, opWrite, opTx)),
		pause:       time.Millisecond * pick[time.Duration](random, 100, 200, 400, 3000),
		deadline:    time.Millisecond * pick[time.Duration](random, 0, 0, 300, 1500, 1500, 10000),
	}
	if in.databaseSQL && random.IntN(2) == 0 {
		in.program = generateProgram(random)
	}
	if in.databaseSQL && random.IntN(5) == 0 {
		in.program.maxIdle = -1 // the pool sleeps between calls
	}
	// A handle that keeps its connection or its session state stays on its node; see TestDifferentialApps.
	in.program.setsPath = false
	if in.program.wrapper == hidesBoth {
		in.program.wrapper = hidesValidator
	}
	if random.IntN(3) == 0 {
		for server := range in.distances {
			// A host that needs longer than the delay to tell its identity is as good as silent.
			in.distances[server] = min(pickDistance(random), s.failoverDelay/(2*identityRoundTrips))
		}
	}
	switch {
	case number == 0:
		in.pause = 100 * time.Millisecond
	case s.order == listedOrder:
		in.hosts = s.instances[0].hosts
	}
	return in
}

// plainInstance returns a cluster.Cluster with one worker that writes throughout.
func (s *service) plainInstance(number int, pause time.Duration) instance {
	return instance{
		number: number, life: period{0, s.length}, hosts: s.byIdentity, distances: make([]time.Duration, len(s.byIdentity)),
		workers: 1, ops: []opKind{opWrite}, pause: pause,
	}
}

// schedule chooses when an instance starts, is unused and stops. Instance 0 works throughout.
func (s *service) schedule(random *rand.Rand, in *instance) {
	moment := func() time.Duration {
		i := pick(random, s.incidents...)
		return pick(random, i.from+durationUpTo(random, i.length()), i.from+durationUpTo(random, time.Second/2), i.to+durationUpTo(random, returnTime), durationUpTo(random, s.length))
	}
	in.life = period{durationUpTo(random, time.Second), s.length}
	if in.number == 0 {
		return
	}
	if random.IntN(2) == 0 {
		in.life.from = moment()
	}
	if stop := moment(); stop > in.life.from && random.IntN(3) == 0 {
		in.life.to = stop
	}
	if wake := moment(); wake > in.life.from && random.IntN(2) == 0 {
		in.unused = period{in.life.from + durationUpTo(random, wake-in.life.from), wake}
	}
}

// orderAt returns the order of the writers at a time, whatever their health.
func (s *service) orderAt(at time.Duration) []int {
	switch s.order {
	case identityOrder:
		return s.byIdentity
	case listedOrder:
		return s.instances[0].hosts
	}
	startedAt := map[int]time.Duration{}
	for _, i := range s.incidents {
		if i.kind.restarts && i.from < at {
			startedAt[i.server] = i.to
		}
	}
	return slices.SortedStableFunc(slices.Values(s.byUptime), func(a, b int) int { return cmp.Compare(startedAt[a], startedAt[b]) })
}

// driverKeys returns the keys that differ from their defaults, each after a space.
func (s *service) driverKeys() (keys string) {
	if s.replication == subscriptionMesh {
		keys += " " + string(asMesh)
	}
	if s.limitsWriters {
		keys += " " + string(asOneWriter)
	}
	if s.limitsLag {
		keys += " max_lag=10s"
	}
	if s.order != identityOrder {
		keys += " writer_order=" + string(s.order)
	}
	if s.failoverDelay != defaultFailoverDelay {
		keys += fmt.Sprint(" failover_delay=", s.failoverDelay)
	}
	return keys
}

func (s *service) String() string {
	lines := []string{fmt.Sprintf("%s, whose writers begin in the order %v; keys:%s", s.replication, s.orderAt(0), s.driverKeys())}
	for _, i := range s.incidents {
		lines = append(lines, i.String())
	}
	for _, in := range s.instances {
		lines = append(lines, in.String())
	}
	return strings.Join(lines, "\n")
}

func (s *service) replayCommand() string {
	return fmt.Sprint("replay: go test ./internal/testonly/suites/differential -v -run TestInstancesAgree -differential.seed ", s.seed)
}
