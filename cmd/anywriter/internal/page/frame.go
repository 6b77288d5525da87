package page

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/cmd/anywriter/internal/status"
	"github.com/anywriter/anywriter/health"
	"github.com/anywriter/anywriter/internal/friend"
	"github.com/anywriter/anywriter/simnode"
)

// keptEvents is the length of the time line: about ten faults with their consequences.
const keptEvents = 100

// frame is all that the page shows at one moment.
type frame struct {
	// Number counts the frames from 1.
	Number    int       `json:"number"`
	Title     string    `json:"title"`
	Time      time.Time `json:"time"`
	Simulated bool      `json:"simulated"`
	// IntervalMillis is the usual time until the next frame.
	IntervalMillis int64  `json:"interval_ms"`
	Headline       string `json:"headline"`
	// Alarm is set if writes don't commit or don't replicate.
	Alarm bool `json:"alarm"`
	// Writers counts the nodes that take writes.
	Writers int `json:"writers"`
	// FailedRate is the statements per second that have failed for good since the previous frame. It is nil
	// without a simulator.
	FailedRate *float64      `json:"-"`
	Faults     []fault       `json:"faults"`
	Nodes      []node        `json:"nodes"`
	Heads      []head        `json:"heads"`
	Storage    []storage     `json:"storage"`
	Switches   []switchState `json:"switches"`
	Events     []event       `json:"events"`  // the oldest first
	Samples    []sample      `json:"samples"` // the oldest first
	// Statements is the latest of other clients, the newest first; nil without Config.Clients.
	Statements []statement `json:"statements"`
	// unsent is the result of Config.Unsent.
	unsent int64
	// storageOutage says why a simulator's storage can take no commit, or is "".
	storageOutage string
	// problem says why writes wait, fail or don't replicate although nodes take them, or is "". warning is a
	// lesser finding, such as a check that couldn't be made.
	problem, warning string
}

type node struct {
	status.Node
	Name   string `json:"name"`
	Server string `json:"server"`
	// Rate (per second) and LatencyMillis describe the time since the previous frame. They
	// are nil if there is nothing to measure.
	Rate          *float64 `json:"rate"`
	LatencyMillis *float64 `json:"latency_ms"`
	getsWrites    bool
	// HasProblem is set if Note begins with a problem of a real server.
	HasProblem bool `json:"has_problem"`

	// Process and the fields below are the simulator's.
	Process string `json:"process"`
	// Blocked says why the writes of a running node don't commit, or is "".
	Blocked string `json:"blocked"`
	// Faults has the texts of the active faults that act on the node, except those that Process shows.
	Faults []string `json:"faults"`
	// FailedRate is the part of Rate that has failed, and wasn't retried.
	FailedRate   *float64 `json:"failed_rate"`
	Proposals    int64    `json:"proposals"`
	VotesFor     int64    `json:"votes_for"`
	VotesAgainst int64    `json:"votes_against"`
	LagRecords   *uint64  `json:"lag"`
	others       load     // of other clients, since the previous frame
}

type head struct {
	Name    string `json:"name"`
	Process string `json:"process"`
	Leads   bool   `json:"leads"`
	Epoch   uint32 `json:"epoch"`
}

type storage struct {
	Name      string `json:"name"`
	AZ        int    `json:"az"`
	Running   bool   `json:"running"`
	Refilling bool   `json:"refilling"`
	Stored    uint64 `json:"stored"`
	Behind    uint64 `json:"behind"`
}

type event struct {
	ID     int       `json:"id"`
	Time   time.Time `json:"time"`
	Source string    `json:"source"`
	Text   string    `json:"text"`
}

// recorder turns successive reports into frames. It belongs to one goroutine.
type recorder struct {
	config   Config
	clients  *clients // nil without Config.Clients
	previous frame
	events   []event
	lastID   int
	lastSeq  uint64 // of the simulator's events
}

func (r *recorder) next(ctx context.Context) frame {
	report := r.config.Report(ctx)
	f := frame{
		Number: r.previous.Number + 1, Title: r.config.Title, Time: report.Time, Simulated: r.config.Sim != nil,
		IntervalMillis: r.config.Interval.Milliseconds(), Nodes: []node{}, Heads: []head{}, Storage: []storage{}, Faults: []fault{},
	}
	for _, n := range report.Nodes {
		// The driver avoids a slow node, which still takes the writes of a simulator's other clients.
		getsWrites := slices.Contains(report.Writes, n.Addr) || f.Simulated && status.WriterInUse(n.Stats)
		f.Nodes = append(f.Nodes, node{Node: n, Name: n.Addr, Server: n.Server(), getsWrites: getsWrites})
	}
	if f.Simulated {
		r.addSimulator(&f)
		f.checkCommits(ctx, r.config.Sim)
	}
	f.Writers = count(f.Nodes, node.takesWrites)
	f.addFindings(report)
	f.Headline, f.Alarm = f.headline(), f.Writers == 0 || f.problem != ""
	f.measure(&r.previous)
	f.addSample(r.previous.Samples)
	r.noteChanges(&f)
	f.Events, r.previous = append([]event{}, r.events...), f
	return f
}

// noteChanges adds to the time line what is new in a frame.
func (r *recorder) noteChanges(f *frame) {
	for _, n := range f.Nodes {
		if before := r.previous.find(n.Addr); before == nil || before.summary() != n.summary() {
			r.note(f.Time, "driver", n.summary())
		}
	}
	for _, n := range r.previous.Nodes {
		if f.find(n.Addr) == nil {
			r.note(f.Time, "driver", n.Name+" has left the cluster")
		}
	}
	if f.problem != r.previous.problem {
		r.note(f.Time, wholeCluster, cmp.Or(f.problem, "no problem is left"))
	}
	switch outage := f.outage(); outage {
	case r.previous.outage():
	case "":
		r.note(f.Time, wholeCluster, "writes commit again")
	default:
		r.note(f.Time, wholeCluster, "no write commits: "+outage)
	}
}

// measure sets the rates and latencies since an earlier frame.
func (f *frame) measure(earlier *frame) {
	seconds := f.Time.Sub(earlier.Time).Seconds()
	if seconds <= 0 {
		return
	}
	failed := float64(f.unsent-earlier.unsent) / seconds
	for i := range f.Nodes {
		n := &f.Nodes[i]
		switch before := earlier.find(n.Addr); {
		case before == nil:
		case f.Simulated:
			n.measureStatements(before, seconds)
			failed += *n.FailedRate
		default:
			n.measureServer(before, seconds)
		}
	}
	if earlier.Simulated {
		f.FailedRate = &failed
	}
}

func (f *frame) find(addr string) *node {
	if i := slices.IndexFunc(f.Nodes, func(n node) bool { return n.Addr == addr }); i >= 0 {
		return &f.Nodes[i]
	}
	return nil
}

func (r *recorder) note(at time.Time, source, text string) {
	r.lastID++
	r.events = append(r.events[max(len(r.events)+1-keptEvents, 0):], event{r.lastID, at, source, text})
}

func (r *recorder) addSimulator(f *frame) {
	sim := r.config.Sim
	log := sim.LogLength()
	f.Faults, f.storageOutage = activeFaults(sim), friend.Of(sim).StorageOutage(sim)
	if r.config.Unsent != nil {
		f.unsent = r.config.Unsent()
	}
	for _, h := range sim.Heads() {
		f.Heads = append(f.Heads, head{headName(h), f.processOf(h.State, "isolate_head", h.Number), h.Leads, h.Epoch})
	}
	for _, s := range sim.Storage() {
		f.Storage = append(f.Storage, storage{storageName(s), s.AZ, s.Running, s.Refilling, s.Stored, log - min(s.Stored, log)})
	}
	var loads map[int]load
	if r.clients != nil {
		loads, f.Statements = r.clients.take()
	}
	present := friend.Of(sim).PresentNodes(sim)
	// The driver keeps a removed node until another one takes writes.
	f.Nodes = slices.DeleteFunc(f.Nodes, func(n node) bool {
		return !slices.ContainsFunc(present, func(simulated *simnode.Node) bool { return simulated.Addr() == n.Addr })
	})
	for _, simulated := range present {
		n, s := f.find(simulated.Addr()), simulated.Status()
		if n == nil {
			continue
		}
		n.Name, n.Connections = nodeName(simulated), new(int64(s.Connections))
		n.Process = f.processOf(s.State, "isolate", simulated.Number())
		n.Faults = f.faultsOn(simulated.Number())
		n.explainSilence()
		if s.State == simnode.StateFrozen {
			n.Connections = nil // its count includes the clients that have gone since
		}
		n.others = loads[simulated.Number()]
		n.Proposals, n.VotesFor, n.VotesAgainst = s.Proposals, s.VotesFor, s.VotesAgainst
		if s.State != simnode.StateKilled && len(f.Storage) > 0 {
			n.LagRecords = new(log - min(s.Applied, log))
		}
	}
	for _, e := range sim.Events() {
		if e.Seq > r.lastSeq {
			r.lastSeq = e.Seq
			r.note(f.Time, strings.ReplaceAll(e.Source, "/", " "), strings.TrimSuffix(e.Kind+": "+e.Text, ": "))
		}
	}
}

func (n *node) summary() string {
	text := fmt.Sprintf("%s is %s and gets %s", n.Name, n.State, n.Gets)
	if n.Blocked != "" {
		text += ", but can't commit"
	}
	return text
}

// explainSilence replaces the driver's note, which calls every silent node frozen, by what the simulator knows.
func (n *node) explainSilence() {
	switch {
	case n.Process == isolated:
		n.Note = "it is isolated, so all its links are cut"
	case n.Process != running:
		n.Note = "its process is " + n.Process
	case n.Stats.Reason == health.ReasonFrozen:
		n.Note = "its process runs, but the driver gets no response"
	}
}

// measureStatements measures the statements of the driver and of a simulator's other clients.
func (n *node) measureStatements(before *node, seconds float64) {
	now, earlier := n.Stats, before.Stats
	unretried := max(now.Errors-earlier.Errors-(now.Retries-earlier.Retries), 0)
	n.Rate = new(float64(now.Ops-earlier.Ops+n.others.statements) / seconds)
	n.FailedRate = new(float64(unretried+n.others.failed) / seconds)
	n.LatencyMillis = meanMillis(earlier.Latency, now.Latency, n.others)
}

// measureServer measures a real server's transactions and its round trip.
func (n *node) measureServer(before *node, seconds float64) {
	if n.Transactions != nil && before.Transactions != nil && *n.Transactions >= *before.Transactions {
		n.Rate = new(float64(*n.Transactions-*before.Transactions) / seconds)
	}
	if status.Usable(n.Stats) {
		n.LatencyMillis = new(n.RoundTripMillis)
	}
}

func meanMillis(before, now cluster.Latency, others load) *float64 {
	count := others.timed
	for i := range now.Counts {
		count += now.Counts[i] - before.Counts[i]
	}
	if count <= 0 {
		return nil
	}
	return new((now.Sum - before.Sum + others.spent).Seconds() * 1000 / float64(count))
}
