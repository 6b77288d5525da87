package differential_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// quietProgram is a program with few sessions, and the faults that it meets. The faults hit only new
// connections, so no open session has a reason to end. All times count from the beginning of its run.
type quietProgram struct {
	seed  uint64
	setup setup
	// readFrom and order are keys of the driver. Server 0 is the first writer in each order.
	readFrom readFrom
	order    writerOrder

	api     quietAPI
	program sqlProgram
	// hook has the statements of AfterConnect. Without any, the program has no hook.
	hook []string
	// sequential is set if one goroutine runs all activities, so that one session is enough.
	sequential bool

	activities []activity
	// faults don't overlap.
	faults []connectFault
}

// readFrom is a value of read_from.
type readFrom string

const (
	readFromWriters  readFrom = "writers"
	readFromAny      readFrom = "any"
	readFromReplicas readFrom = "prefer_replicas"
)

// quietAPI says how a program uses pgx and the driver.
type quietAPI string

const (
	viaPool        quietAPI = "pgx's interface"
	viaDatabaseSQL quietAPI = "database/sql"
	// viaSQLOnPool differs only for pgx. Unlike stdlib's own connector, pgxpool finishes a login whose caller has left.
	viaSQLOnPool quietAPI = "database/sql, which pgx runs on a pgxpool"
)

// activity is one goroutine that repeats a call. A call begins at its time, or when the previous one has ended.
type activity struct {
	call         quietCall
	at, interval time.Duration
	count        int
}

// end returns when the last call ends if nothing delays it.
func (a activity) end() time.Duration {
	return a.at + time.Duration(a.count-1)*max(a.interval, a.call.duration()) + a.call.duration()
}

func (a activity) String() string {
	if a.count == 1 {
		return fmt.Sprintf("%.3f: %v", a.at.Seconds(), a.call)
	}
	return fmt.Sprintf("%.3f: %d times, every %v: %v", a.at.Seconds(), a.count, max(a.interval, a.call.duration()), a.call)
}

// quietCall is one unit of a program's work. It has one statement, which a call that holds its session runs twice.
type quietCall struct {
	form   callForm
	writes bool
	// busyFor is how long the server works on the statement.
	busyFor time.Duration
	// hold is how long the session is idle between the two statements, or 0.
	hold time.Duration
	// timeout is 0 for a context without a deadline.
	timeout time.Duration
	idType  idType
	// noteBytes is the size of a further argument of a write, or 0.
	noteBytes int
	// conflicts is how many runs of the statement fail with 40001. Such a call writes the hot row. In
	// autocommit mode the driver retries it, and with pgx the program does.
	conflicts int
	// dbLock is empty unless the call is an autocommit write that also takes or releases the program's lock.
	dbLock lockAction
}

// lockAction is what a call does with the advisory lock that a program takes on its DB.
type lockAction string

const (
	takesDBLock    lockAction = "takes a lock on the DB"
	releasesDBLock lockAction = "releases a lock on the DB"
)

// callForm says what surrounds a call's statement.
type callForm string

const (
	inAutocommit callForm = "autocommit"
	inPlainTx    callForm = "a transaction"
	// inSnapshotTx names its isolation level, so a standby accepts it whatever the session's default is.
	inSnapshotTx callForm = "a read-only transaction with REPEATABLE READ"
	// inRunTx is Retry with pgx's interface. pgx runs it as inOwnRetryLoop.
	inRunTx        callForm = "RunTx"
	inOwnRetryLoop callForm = "the program's own retry loop"
	underConnLock  callForm = "a connection that holds an advisory lock"
)

// idType is the Go type in which a call passes its IDs.
type idType string

const (
	plainID         idType = "int64"
	namedID         idType = "an integer with Value"
	structID        idType = "a struct with Value"
	structPointerID idType = "a pointer to a struct with Value"
	// The following can be read only once.
	streamedID idType = "a Valuer that reads a stream"
	inPlaceID  idType = "an Int64Valuer that changes its receiver"
)

// uploadBytesPerSecond is 4 Mbit/s.
const uploadBytesPerSecond = 500_000

// statementTime is busyFor with the time of the upload.
func (c quietCall) statementTime() time.Duration {
	return c.busyFor + time.Duration(c.noteBytes)*time.Second/uploadBytesPerSecond
}

// statements returns how often the servers must run the call's statement.
func (c quietCall) statements() int {
	if c.hold > 0 {
		return 2
	}
	return 1 + c.conflicts
}

// duration returns how long the call takes without the network.
func (c quietCall) duration() time.Duration {
	return time.Duration(c.statements())*c.statementTime() + c.hold
}

// onlyReads reports whether the driver may run the call on a standby.
func (c quietCall) onlyReads() bool {
	return !c.writes && (c.form == inAutocommit || c.form == inSnapshotTx)
}

func (c quietCall) String() string {
	text := "a read"
	if c.writes {
		text = "a write"
	}
	add := func(set bool, format string, value any) {
		if set {
			text += fmt.Sprintf(format, value)
		}
	}
	add(c.busyFor > 0, " of %v", c.busyFor)
	add(c.noteBytes > 0, " with %d bytes", c.noteBytes)
	add(true, " in %s", c.form)
	add(c.hold > 0, ", and another after %v", c.hold)
	add(c.conflicts > 0, ", %d conflicts", c.conflicts)
	add(c.dbLock != "", ", which %s", c.dbLock)
	add(c.timeout > 0, ", deadline %v", c.timeout)
	add(c.idType != plainID, ", IDs as %s", c.idType)
	return text
}

// connectFault is a fault of the new connections to one server, or to all.
type connectFault struct {
	period
	// server is a number, or allServers.
	server int
	// Only one of the following is set.
	refusal             refusal
	dialTime, loginTime time.Duration
}

const allServers = -1

func (f connectFault) hits(server int) bool { return f.server == allServers || f.server == server }

// delay returns what the fault adds to a new connection that it doesn't refuse.
func (f connectFault) delay() time.Duration { return f.dialTime + f.loginTime }

// effect is the fault's period, and the time of a dial that has begun at its end.
func (f connectFault) effect() period { return period{f.from, f.to + f.dialTime} }

func (f connectFault) String() string {
	where := fmt.Sprint("server ", f.server)
	if f.server == allServers {
		where = "every server"
	}
	switch {
	case f.dialTime > 0:
		return fmt.Sprintf("%v: a dial to %s takes %v", f.period, where, f.dialTime)
	case f.loginTime > 0:
		return fmt.Sprintf("%v: a login at %s takes %v", f.period, where, f.loginTime)
	default:
		return fmt.Sprintf("%v: new connections to %s fail with %s", f.period, where, f.refusal)
	}
}

func millis(random *rand.Rand, choices ...time.Duration) time.Duration {
	return pick(random, choices...) * time.Millisecond
}

// quietGenerator draws the parts of one program.
type quietGenerator struct {
	random *rand.Rand
	*quietProgram
	// idType is the same for all calls, as in a program that has a type for its IDs.
	idType idType
}

func generateQuiet(seed uint64) *quietProgram {
	random := rand.New(rand.NewPCG(seed, 8))
	g := quietGenerator{
		random: random, idType: pick(random, plainID, plainID, namedID, structID, structPointerID),
		quietProgram: &quietProgram{
			seed: seed, readFrom: readFromWriters, order: identityOrder,
			api: pick(random, viaPool, viaDatabaseSQL, viaSQLOnPool), sequential: random.IntN(3) == 0,
		},
	}
	if g.sequential && g.api != viaPool {
		g.program.maxOpen = pick(random, 0, 1)
	}
	g.chooseCluster()
	if random.IntN(2) == 0 {
		g.hook = someOf(random, setRoleSQL, pick(random, setSerializableSQL, setSerializableSQL, setRepeatableReadSQL), setByteaEscapeSQL)
	}
	g.activities = []activity{{call: g.shortCall(), at: time.Second / 2, interval: time.Second / 10, count: pick(random, 1, 1, 6)}}
	for range pick(random, 1, 2, 3) {
		g.addEpisode(g.end() + millis(random, 600, 2000, 2000, 7000, 7000, 12000) + durationUpTo(random, probeInterval))
	}
	if random.IntN(2) == 0 {
		g.addOneShotArguments()
	}
	if random.IntN(3) == 0 {
		g.addDBLock()
	}
	return g.quietProgram
}

// addDBLock lets the program hold a lock from before its other work until after it, as a leader does.
func (g quietGenerator) addDBLock() {
	call := func(action lockAction, at time.Duration) activity {
		return activity{call: quietCall{form: inAutocommit, writes: true, idType: plainID, dbLock: action}, at: at, count: 1}
	}
	lock, unlock := call(takesDBLock, 0), call(releasesDBLock, g.end()+millis(g.random, -300, 1000))
	g.activities = slices.Concat([]activity{lock}, g.activities, []activity{unlock})
}

// addOneShotArguments gives all calls IDs that can be read only once, and adds writes that the driver retries.
func (g quietGenerator) addOneShotArguments() {
	call := quietCall{form: inAutocommit, writes: true, conflicts: pick(g.random, 1, 2)}
	g.activities = append(g.activities, activity{call: call, at: g.end() + time.Second, interval: time.Second / 10, count: 2})
	oneShot := pick(g.random, streamedID, inPlaceID)
	for i := range g.activities {
		g.activities[i].call.idType = oneShot
	}
}

// quietClusterKinds are an only server, a primary with standbys, several writers and a mesh.
const quietClusterKinds = 4

// chooseCluster takes the kinds of clusters in turn, so that a few seeds have each.
func (g quietGenerator) chooseCluster() {
	s := setup{servers: pick(g.random, 2, 2, 3), front: noPooler, dialer: plainDialer}
	switch g.seed % quietClusterKinds {
	case 0:
		s.servers = 1
	case 1:
		g.readFrom = pick(g.random, readFromWriters, readFromAny, readFromReplicas, readFromReplicas)
	case 2:
		if s.engine = "synchronous"; g.random.IntN(4) == 0 {
			s.engine, s.replication, s.servers = "", multimasterNodes, 3
		}
	case 3:
		s.replication = pick(g.random, pglogicalMesh, subscriptionMesh)
		g.order = pick(g.random, identityOrder, listedOrder, uptimeOrder)
	}
	distance := millis(g.random, 0, 0, 2, 20)
	for i := range s.servers {
		s.targets, s.distances = append(s.targets, target(i)), append(s.distances, distance)
	}
	g.setup = s
}

// addEpisode adds activities that begin at a time, and their fault.
func (g quietGenerator) addEpisode(at time.Duration) {
	switch n := g.random.IntN(8); {
	case g.sequential, n < 4:
		g.addLastingWork(at)
	case n < 7:
		g.addShortDeadlines(at)
	default:
		g.addContention(at)
	}
}

// addLastingWork adds work that mostly lasts through a fault, and short calls beside it or after it.
func (g quietGenerator) addLastingWork(at time.Duration) {
	lasting := g.lastingWork(at)
	requests := g.requests(lasting.end(), millis(g.random, 0, 0, 100, 2000))
	if !g.sequential && g.random.IntN(2) == 0 {
		requests.at = at + durationUpTo(g.random, time.Second/2)
	}
	g.activities = append(g.activities, lasting, requests)
	if g.random.IntN(8) == 0 {
		return
	}
	f := connectFault{refusal: pick(g.random, closedPort, closedPort, closedPort, unknownHost, unknownHost, hangUp, noRoute, "53300", "28P01")}
	if g.random.IntN(2) == 0 {
		f = g.slowConnections()
	}
	g.addFault(f, at+millis(g.random, -500, -100, -100, 100), pick(g.random, lasting.end(), g.end()))
}

// addShortDeadlines adds requests that need a second session, and give up before its login can end.
func (g quietGenerator) addShortDeadlines(at time.Duration) {
	f := g.slowConnections()
	worker := activity{call: g.shortCall(), at: at, count: 5}
	worker.call.busyFor = time.Second
	requests := g.requests(at+durationUpTo(g.random, time.Second/4), f.delay()/4)
	requests.count = 10
	g.activities = append(g.activities, pick(g.random, worker, g.lastingWork(at)), requests)
	g.addFault(f, at-time.Second/10, g.end())
}

// requests returns short calls. Unless spare is 0, their deadline leaves them that much more than they need.
func (g quietGenerator) requests(at, spare time.Duration) activity {
	a := activity{call: g.shortCall(), at: at, interval: spare + millis(g.random, 50, 200, 400), count: pick(g.random, 3, 10, 10)}
	if spare > 0 {
		a.call.timeout = spare + a.call.duration() + callRoundTrips*g.setup.farthest()
	}
	if spare > time.Second {
		a.interval -= spare
	}
	return a
}

// callRoundTrips are for a ping, BEGIN, a statement that isn't prepared yet, and COMMIT.
const callRoundTrips = 5

// lastingWork returns work that keeps one session for 1 to 5 s.
func (g quietGenerator) lastingWork(at time.Duration) activity {
	length := time.Second + durationUpTo(g.random, pick(g.random, time.Second/2, 4*time.Second)).Round(time.Millisecond)
	a := activity{call: g.shortCall(), at: at, count: 1}
	a.call.noteBytes = 0
	switch g.random.IntN(8) {
	case 0, 1:
		a.call = quietCall{form: pick(g.random, underConnLock, underConnLock, inPlainTx), hold: length, idType: g.idType}
	case 2:
		a.call.writes, a.call.form, a.call.noteBytes = true, inAutocommit, 1<<20
	case 3, 4: // a worker
		a.call.busyFor, a.count = millis(g.random, 500, 1000), pick(g.random, 2, 5)
	default:
		a.call.busyFor = length
	}
	return a
}

func (g quietGenerator) shortCall() quietCall {
	c := quietCall{idType: g.idType, writes: g.random.IntN(2) == 0}
	if !c.writes {
		c.form = pick(g.random, inAutocommit, inAutocommit, inSnapshotTx)
		return c
	}
	c.form = pick(g.random, inAutocommit, inAutocommit, inPlainTx, inRunTx, inOwnRetryLoop)
	c.noteBytes = pick(g.random, 0, 0, 0, 0, 16<<10, 100<<10)
	return c
}

// addContention adds goroutines that retry their conflicts on the hot row, and as many that write other rows.
func (g quietGenerator) addContention(at time.Duration) {
	call := quietCall{form: pick(g.random, inRunTx, inOwnRetryLoop), writes: true, busyFor: millis(g.random, 10, 100), idType: g.idType}
	for range pick(g.random, 1, 4) {
		hot := call
		hot.conflicts = pick(g.random, 1, 2)
		g.activities = append(g.activities, activity{call: hot, at: at, count: 5}, activity{call: call, at: at, count: 10})
	}
}

func (g quietGenerator) slowConnections() connectFault {
	delay := millis(g.random, 400, 400, 1000, 1000, 3000)
	return pick(g.random, connectFault{dialTime: delay}, connectFault{loginTime: delay})
}

// addFault lets a fault last from one time until shortly after another.
func (g quietGenerator) addFault(f connectFault, from, until time.Duration) {
	f.period = period{from, until + durationUpTo(g.random, time.Second/2)}
	f.server = pick(g.random, allServers, allServers, 0, g.random.IntN(g.setup.servers))
	g.faults = append(g.faults, f)
}

// end returns when the last activity or fault ends if nothing is delayed.
func (p *quietProgram) end() (end time.Duration) {
	for _, a := range p.activities {
		end = max(end, a.end())
	}
	for _, f := range p.faults {
		end = max(end, f.to)
	}
	return end
}

// hasOneWriter reports whether server 0 must get all work although the others take writes too.
func (p *quietProgram) hasOneWriter() bool { return p.setup.replication != "" }

// serversFor returns the servers among which the driver chooses for a call while all are healthy.
func (p *quietProgram) serversFor(c quietCall) []int {
	all := []int{0, 1, 2}[:p.setup.servers]
	switch {
	case !c.onlyReads():
		return all[:1]
	case p.setup.engine != "", p.readFrom == readFromAny && !p.standbysRefuse(c):
		return all
	case p.readFrom == readFromReplicas && !p.standbysRefuse(c):
		return all[1:]
	default:
		return all[:1]
	}
}

// standbysRefuse reports whether a read would run as SERIALIZABLE.
func (p *quietProgram) standbysRefuse(c quietCall) bool {
	return c.form != inSnapshotTx && slices.Contains(p.hook, setSerializableSQL)
}

// driverKeys returns the keys that differ from their defaults, each after a space.
func (p *quietProgram) driverKeys() string {
	keys := p.setup.driverKeys()
	if p.setup.replication == subscriptionMesh {
		keys += " " + string(asMesh)
	}
	if p.readFrom != readFromWriters {
		keys += " read_from=" + string(p.readFrom)
	}
	if p.order != identityOrder {
		keys += " writer_order=" + string(p.order)
	}
	return keys
}

func (p *quietProgram) String() string {
	lines := []string{
		fmt.Sprintf("%d servers %s, %v away; keys:%s", p.setup.servers, p.setup.replication, p.setup.farthest(), p.driverKeys()),
		fmt.Sprintf("%s; SetMaxOpenConns(%d); one goroutine: %t; AfterConnect runs %q", p.api, p.program.maxOpen, p.sequential, p.hook),
	}
	for _, f := range p.faults {
		lines = append(lines, f.String())
	}
	for _, a := range p.activities {
		lines = append(lines, a.String())
	}
	return strings.Join(lines, "\n")
}

func (p *quietProgram) replayCommand() string {
	return fmt.Sprint("replay: go test ./internal/testonly/suites/differential -v -run TestDifferentialQuiet -differential.seed ", p.seed)
}

// features names the kinds of calls, hooks and faults that a program has.
func (p *quietProgram) features() map[string]bool {
	has := map[string]bool{string(p.api): true, "one session": p.sequential}
	for _, sql := range p.hook {
		has[sql] = true
	}
	for _, a := range p.activities {
		c := a.call
		has[string(c.form)], has[string(c.idType)] = true, true
		note := func(name string, found bool) { has[name] = has[name] || found }
		note(string(takesDBLock), c.dbLock != "")
		note("a large argument", c.noteBytes > 0)
		note("a conflict in "+string(c.form), c.conflicts > 0)
		for _, f := range p.faults {
			if !f.overlaps(period{a.at, a.end()}) {
				continue
			}
			note("long work in a fault", c.statementTime() >= time.Second)
			note("a lock in a fault", c.form == underConnLock)
			note("a short deadline", c.timeout > 0 && c.timeout < f.delay())
			note("a slow dial", f.dialTime > 0)
			note("a slow login", f.loginTime > 0)
			note(string(f.refusal), true)
		}
	}
	return has
}

func TestQuietProgramsHaveEachFeatureOnEachCluster(t *testing.T) {
	for _, feature := range []string{
		string(viaPool), string(viaDatabaseSQL), "one session", "long work in a fault", "a lock in a fault", "a short deadline",
		"a slow dial", "a slow login", string(closedPort), string(unknownHost), setRoleSQL, setSerializableSQL, setByteaEscapeSQL,
		string(structID), string(structPointerID), "a large argument", "a conflict in " + string(inRunTx), "a conflict in " + string(inOwnRetryLoop),
		string(streamedID), string(inPlaceID), "a conflict in " + string(inAutocommit), string(takesDBLock),
	} {
		clusters := map[uint64]bool{}
		for seed := uint64(1); seed <= 300; seed++ {
			if generateQuiet(seed).features()[feature] {
				clusters[seed%quietClusterKinds] = true
			}
		}
		require.Len(t, clusters, quietClusterKinds, feature)
	}
}
