package page

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/cmd/anywriter/internal/status"
	"github.com/anywriter/anywriter/simnode"
)

// keptEvents is the length of the time line: about ten faults with their consequences.
const keptEvents = 100

// frame is all that the page shows at one moment.
type frame struct {
	Title     string        `json:"title"`
	Time      time.Time     `json:"time"`
	Simulated bool          `json:"simulated"`
	Writers   int           `json:"writers"`
	Nodes     []node        `json:"nodes"`
	Heads     []head        `json:"heads"`
	Storage   []storage     `json:"storage"`
	Switches  []switchState `json:"switches"`
	Events    []event       `json:"events"` // the oldest first
	// Statements is the latest of other clients, the newest first; nil without Config.Clients.
	Statements []statement `json:"statements"`
}

type node struct {
	status.Node
	Name   string `json:"name"`
	Server string `json:"server"`
	// Rate (per second) and LatencyMillis describe the time since the previous frame. They
	// are nil if there is nothing to measure.
	Rate          *float64 `json:"rate"`
	LatencyMillis *float64 `json:"latency_ms"`

	// Process and the fields below are the simulator's.
	Process      string  `json:"process"`
	Proposals    int64   `json:"proposals"`
	VotesFor     int64   `json:"votes_for"`
	VotesAgainst int64   `json:"votes_against"`
	LagRecords   *uint64 `json:"lag"`
	others       load    // of other clients, since the previous frame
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

func (r *recorder) next(report status.Report) frame {
	f := frame{
		Title: r.config.Title, Time: report.Time, Simulated: r.config.Sim != nil, Writers: len(report.Writes),
		Nodes: []node{}, Heads: []head{}, Storage: []storage{},
	}
	for _, n := range report.Nodes {
		f.Nodes = append(f.Nodes, node{Node: n, Name: n.Addr, Server: n.Server()})
	}
	if f.Simulated {
		r.addSimulator(&f)
	}
	for i := range f.Nodes {
		n := &f.Nodes[i]
		before := r.previous.find(n.Addr)
		if before == nil || before.summary() != n.summary() {
			r.note(f.Time, "driver", n.summary())
		}
		if elapsed := f.Time.Sub(r.previous.Time).Seconds(); before != nil && elapsed > 0 {
			n.measure(before, elapsed, f.Simulated)
		}
	}
	for _, n := range r.previous.Nodes {
		if f.find(n.Addr) == nil {
			r.note(f.Time, "driver", n.Name+" has left the cluster")
		}
	}
	f.Events, r.previous = append([]event{}, r.events...), f
	return f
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
	for _, h := range sim.Heads() {
		f.Heads = append(f.Heads, head{headName(h), h.State.String(), h.Leads, h.Epoch})
	}
	for _, s := range sim.Storage() {
		f.Storage = append(f.Storage, storage{storageName(s), s.AZ, s.Running, s.Refilling, s.Stored, log - min(s.Stored, log)})
	}
	var loads map[int]load
	if r.clients != nil {
		loads, f.Statements = r.clients.take()
	}
	for _, simulated := range sim.Nodes() {
		n, s := f.find(simulated.Addr()), simulated.Status()
		if n == nil {
			continue
		}
		n.Name, n.Process, n.Connections = nodeName(simulated), s.State.String(), pointer(int64(s.Connections))
		if s.State == simnode.StateFrozen {
			n.Connections = nil // its count includes the clients that have gone since
		}
		n.others = loads[simulated.Number()]
		n.Proposals, n.VotesFor, n.VotesAgainst = s.Proposals, s.VotesFor, s.VotesAgainst
		if s.State != simnode.StateKilled && len(f.Storage) > 0 {
			n.LagRecords = pointer(log - min(s.Applied, log))
		}
	}
	for _, e := range sim.Events() {
		if e.Seq > r.lastSeq {
			r.lastSeq = e.Seq
			r.note(f.Time, strings.ReplaceAll(e.Source, "/", " "), strings.TrimSuffix(e.Kind+": "+e.Text, ": "))
		}
	}
}

func (n *node) summary() string { return fmt.Sprintf("%s is %s and gets %s", n.Name, n.State, n.Gets) }

// measure sets rate and latency: on a simulator those of the driver's and the other clients'
// statements, and otherwise the server's transactions and the round trip.
func (n *node) measure(before *node, seconds float64, simulated bool) {
	if simulated {
		n.Rate = pointer(float64(n.Stats.Ops-before.Stats.Ops+n.others.statements) / seconds)
		n.LatencyMillis = meanMillis(before.Stats.Latency, n.Stats.Latency, n.others)
		return
	}
	if n.Transactions != nil && before.Transactions != nil && *n.Transactions >= *before.Transactions {
		n.Rate = pointer(float64(*n.Transactions-*before.Transactions) / seconds)
	}
	if status.Usable(n.Stats) {
		n.LatencyMillis = pointer(n.RoundTripMillis)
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
	return pointer((now.Sum - before.Sum + others.spent).Seconds() * 1000 / float64(count))
}

func pointer[T any](v T) *T { return &v }
