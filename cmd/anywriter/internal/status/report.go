package status

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"
	"time"
	"unicode"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/cmd/anywriter/internal/replication"
	"github.com/anywriter/anywriter/health"
)

// Report is a cluster at one moment. Its JSON is the output of status --json.
type Report struct {
	Time  time.Time `json:"time"`
	Nodes []Node    `json:"nodes"`
	// Writes and Reads are the nodes from which the balancer would choose now.
	Writes   []string `json:"writes"`
	Reads    []string `json:"reads"`
	Balancer string   `json:"balancer"`
	// Placement says which work the driver keeps on one writer.
	Placement cluster.Placement `json:"placement,omitzero"`
	// WriterOrderHint is set if the one writer isn't the first host; see cluster.Stats.
	WriterOrderHint string `json:"writer_order_hint,omitempty"`
	// DiscoveryError says why the last request for the list of nodes has failed.
	DiscoveryError string `json:"discovery_error,omitempty"`
	// MeshWarnings says what keeps the servers of a mesh from electing another writer.
	MeshWarnings []MeshWarning `json:"mesh_warnings,omitempty"`
	// Problems says why commits wait or tables don't replicate. Warnings has the lesser findings, and
	// what couldn't be checked. [Report.Findings] adds the nodes whose replication has stopped.
	Problems []replication.Finding `json:"problems,omitempty"`
	Warnings []replication.Finding `json:"warnings,omitempty"`
	// Catalogs has what the primaries have told of their replication.
	Catalogs replication.Catalogs `json:"-"`
}

// Node is one node of a Report.
type Node struct {
	Addr            string       `json:"addr"`
	State           string       `json:"state"` // a health.State, or "Unusable"
	Role            cluster.Role `json:"role"`
	Zone            string       `json:"zone"`
	Engine          string       `json:"engine"`
	Version         string       `json:"version"`
	Pooler          bool         `json:"pooler"`
	Draining        bool         `json:"draining"`
	RoundTripMillis float64      `json:"round_trip_ms"`
	Gets            string       `json:"gets"`
	Note            string       `json:"note"`

	// LagSeconds is how far the node's replication is behind; nil if that isn't known.
	LagSeconds         *float64 `json:"lag_seconds"`
	ReplicationStopped bool     `json:"replication_stopped"`

	// Record is what the server of a mesh has recorded about its part, in words. It is "" elsewhere.
	Record string `json:"record,omitempty"`

	// Connections and the figures below are the server's own, for all its clients; nil if it doesn't tell them.
	Connections    *int64 `json:"connections"`
	MaxConnections *int64 `json:"max_connections"`
	Transactions   *int64 `json:"transactions"`

	Stats cluster.NodeStats `json:"-"`
	// MayBeReplacedWriter is set on a server of a mesh that is down, if the writer has got the writes by a failover.
	MayBeReplacedWriter bool `json:"-"`
	// hasIdleSlot is set on a mesh if a server that answers has a slot of this node, which isn't reading it.
	hasIdleSlot bool
}

// Of returns the report of a snapshot, without the servers' own figures.
func Of(stats cluster.Stats, now time.Time) Report {
	r := Report{
		Time: now, Nodes: []Node{}, Writes: []string{}, Reads: []string{},
		Placement: stats.Placement, WriterOrderHint: stats.WriterOrderHint, DiscoveryError: stats.Discovery.Error,
	}
	// A pool that only reads takes the node that gets its reads for the writer, also while writes would wait.
	writesWait := stats.Placement.WaitsFor != ""
	if writesWait {
		r.Placement.Node, r.WriterOrderHint = "", ""
	}
	for _, n := range stats.Nodes {
		getsWrites := n.GetsWrites && !writesWait
		r.Nodes = append(r.Nodes, nodeOf(n, getsWrites))
		if getsWrites {
			r.Writes = append(r.Writes, n.Addr)
		}
		if n.GetsReads {
			r.Reads = append(r.Reads, n.Addr)
		}
	}
	return r
}

func nodeOf(s cluster.NodeStats, getsWrites bool) Node {
	version, _, _ := strings.Cut(s.Version, " ")
	n := Node{
		Addr: s.Addr, State: s.State.String(), Role: s.Role, Zone: s.Zone, Engine: s.Engine, Version: version,
		Pooler: s.Pooler, Draining: s.Draining, Gets: "nothing", Note: s.Note, Stats: s, ReplicationStopped: s.ReplicationStopped,
	}
	if seconds := s.Lag.Seconds(); s.LagKnown {
		n.LagSeconds = &seconds
	}
	switch {
	case Usable(s):
		n.RoundTripMillis = float64(s.RoundTrip.Microseconds()) / 1000
	case s.State.Serving(): // health only says that waiting wouldn't help
		n.State, n.Note = "Unusable", s.Err.Error()
	case s.State == health.Unknown && (s.Err == nil || blamesOtherNodes(s)):
		n.Note = "no answer yet"
	case s.State == health.Unknown: // a login has failed before the first probe has ended
		n.Note = s.Err.Error()
	case s.Err != nil && !Silent(s):
		n.Note = s.Err.Error()
	default:
		n.Note = s.Reason.String()
	}
	switch {
	case s.Draining:
		n.Gets = "nothing (draining)"
	case getsWrites && s.GetsReads:
		n.Gets = "reads, writes"
	case getsWrites:
		n.Gets = "writes"
	case s.GetsReads:
		n.Gets = "reads"
	case s.Reserve:
		n.Gets = "nothing (reserve)"
	case s.Far:
		n.Gets = "nothing (far)"
	}
	return n
}

// Usable reports whether a node is well and accepts this client.
func Usable(n cluster.NodeStats) bool { return n.State.Serving() && n.Err == nil }

// WriterInUse reports whether a node gets writes. That includes a far one, which programs in its own
// region use.
func WriterInUse(n cluster.NodeStats) bool {
	return n.GetsWrites || n.Far && n.Role == cluster.RoleWriter && !n.Reserve
}

// Silent reports whether a node's trouble is that it doesn't answer.
func Silent(n cluster.NodeStats) bool {
	return !full(n) && (n.State == health.Unknown || n.Reason == health.ReasonLate || n.Reason == health.ReasonFrozen)
}

// full reports whether a node has no free connection. That answer doesn't change its state.
func full(n cluster.NodeStats) bool { return n.Err != nil && health.KindOf(n.Err) == health.EventFull }

// String returns a table of the nodes, their notes, and what the driver would do.
func (r Report) String() string {
	var b, notes strings.Builder
	table := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	header := "NODE\tSTATE\tROLE\tZONE\tVERSION\tROUND TRIP\tCONNECTIONS\tGETS"
	lags := slices.ContainsFunc(r.Nodes, func(n Node) bool { return n.LagSeconds != nil })
	if lags {
		header += "\tLAG"
	}
	records := slices.ContainsFunc(r.Nodes, func(n Node) bool { return n.Record != "" })
	if records {
		header += "\tRECORD"
	}
	_, _ = fmt.Fprintln(table, header)
	for _, n := range r.Nodes {
		cells := []string{n.Addr, n.State, n.role(), n.Zone, n.Server(), n.roundTrip(), n.connections(), n.Gets}
		if lags {
			cells = append(cells, n.lag())
		}
		if records {
			cells = append(cells, n.Record)
		}
		for i, cell := range cells {
			cells[i] = cmp.Or(Printable(cell), "-")
		}
		_, _ = fmt.Fprintln(table, strings.Join(cells, "\t"))
		if n.Note != "" {
			notes.WriteString(Printable(n.Addr+": "+n.Note) + "\n")
		}
	}
	_ = table.Flush()
	if r.DiscoveryError != "" {
		notes.WriteString("Discovery fails: " + Printable(r.DiscoveryError) + "\n")
	}
	for _, w := range r.MeshWarnings {
		notes.WriteString(Printable("Warning: "+w.What+" "+w.Remedy) + "\n")
	}
	notes.WriteString(r.Findings().String())
	routes := r.route("write", r.Writes, r.DrainingWriter())
	if cause := r.Placement.WaitsFor; cause != "" {
		routes = "A write would wait: " + Printable(cause) + ".\n"
	}
	routes += r.route("read", r.Reads, r.DrainingNode())
	if placement := r.Placement.String(); placement != "" {
		routes += Printable(placement) + "\n"
	}
	if r.WriterOrderHint != "" {
		routes += Printable(r.WriterOrderHint) + "\n"
	}
	return b.String() + "\n" + notes.String() + routes
}

// DrainingWriter returns the address of a node that would get the writes if it weren't draining, or "".
func (r Report) DrainingWriter() string {
	for _, n := range r.Nodes {
		if n.Draining && n.Role == cluster.RoleWriter && !n.Stats.Reserve {
			return n.Addr
		}
	}
	return ""
}

// DrainingNode returns the address of a node that is draining, or "".
func (r Report) DrainingNode() string {
	if i := slices.IndexFunc(r.Nodes, func(n Node) bool { return n.Draining }); i >= 0 {
		return r.Nodes[i].Addr
	}
	return ""
}

// route says where a kind of work would go. draining is the node for which it would wait otherwise, or "".
func (r Report) route(work string, nodes []string, draining string) string {
	list := Printable(strings.Join(nodes, ", "))
	switch {
	case len(nodes) == 0 && draining != "":
		return fmt.Sprintf("A %s would wait: %s is draining.\n", work, Printable(draining))
	case len(nodes) == 0:
		return fmt.Sprintf("A %s would find no node.\n", work)
	case len(nodes) == 1:
		return fmt.Sprintf("A %s would go to %s.\n", work, list)
	default:
		return fmt.Sprintf("A %s would go to one of %s, chosen by %s.\n", work, list, r.Balancer)
	}
}

// Server returns engine and version, or "" if the node has never answered.
func (n Node) Server() string {
	switch {
	case n.Version == "":
		return ""
	case n.Pooler:
		return n.Engine + " " + n.Version + " (pooler)"
	default:
		return n.Engine + " " + n.Version
	}
}

// role tells a server that gets the writes from one that only would accept them.
func (n Node) role() string {
	isReserve := n.Stats.Reserve || strings.HasPrefix(n.Record, "reserve") && !strings.Contains(n.Gets, "writes")
	if n.Role == cluster.RoleWriter && isReserve {
		return "Reserve"
	}
	return n.Role.String()
}

func (n Node) roundTrip() string {
	if !Usable(n.Stats) {
		return ""
	}
	return fmt.Sprintf("%.2f ms", n.RoundTripMillis)
}

func (n Node) lag() (text string) {
	if n.LagSeconds != nil {
		text = fmt.Sprintf("%.1f s", *n.LagSeconds)
	}
	if n.ReplicationStopped {
		text += " (stopped)"
	}
	return strings.TrimSpace(text)
}

func (n Node) connections() string {
	switch {
	case n.Connections == nil:
		return ""
	case n.MaxConnections == nil:
		return fmt.Sprint(*n.Connections)
	default:
		return fmt.Sprintf("%d of %d", *n.Connections, *n.MaxConnections)
	}
}

// Printable replaces control characters, so that a server's text can't command the terminal.
func Printable(text string) string {
	return strings.Map(func(r rune) rune {
		if unicode.In(r, unicode.Cc, unicode.Bidi_Control, unicode.Zl, unicode.Zp) {
			return ' '
		}
		return r
	}, text)
}

// blamesOtherNodes reports whether a node's error only says that two others don't belong together.
func blamesOtherNodes(s cluster.NodeStats) bool {
	mismatch, ok := errors.AsType[*cluster.IdentityError](s.Err)
	return ok && !strings.HasPrefix(mismatch.NodeA, s.Addr) && !strings.HasPrefix(mismatch.NodeB, s.Addr)
}
