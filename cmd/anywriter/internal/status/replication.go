package status

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/cmd/anywriter/internal/replication"
	"github.com/anywriter/anywriter/internal/engine"
	"github.com/anywriter/anywriter/internal/meshrecord"
)

// Findings says why commits wait or changes don't replicate.
type Findings replication.Findings

// String returns a line for each finding.
func (f Findings) String() string {
	var text strings.Builder
	for _, problem := range f.Problems {
		text.WriteString(Printable("Problem: "+problem.String()) + "\n")
	}
	for _, warning := range f.Warnings {
		text.WriteString(Printable("Warning: "+warning.String()) + "\n")
	}
	return text.String()
}

// Findings returns the report's problems and warnings, and a problem for each node whose replication has
// stopped. That is left out while a node is down, because its subscribers can't but stop.
func (r Report) Findings() Findings {
	f := Findings{Problems: slices.Clone(r.Problems), Warnings: r.Warnings}
	if slices.ContainsFunc(r.Nodes, func(n Node) bool { return !Usable(n.Stats) }) {
		return f
	}
	for _, n := range r.Nodes {
		if n.ReplicationStopped {
			f.Problems = append(f.Problems, replication.Finding{Node: n.Addr, What: "Its replication has stopped.", Remedy: "Run anywriter doctor for the cause."})
		}
	}
	return f
}

// add also removes the lag of a node that misses changes, which would say that it is up to date.
func (r *Report) add(f replication.Findings) {
	r.Problems, r.Warnings = append(r.Problems, f.Problems...), append(r.Warnings, f.Warnings...)
	for i, n := range r.Nodes {
		lacksRows := slices.ContainsFunc(f.Problems, func(p replication.Finding) bool { return p.Node == n.Addr && p.LacksRows })
		if lacksRows && !n.ReplicationStopped {
			r.Nodes[i].LagSeconds = nil
		}
	}
}

// cluster returns the nodes as package replication takes them.
func (r Report) cluster() replication.Cluster {
	c := replication.Cluster{IsMesh: r.Placement.Elected}
	for _, n := range r.Nodes {
		profile, _ := engine.ByName(n.Engine)
		switch hasCatalog := (profile.HasPostgresCatalog() || profile.Mesh) && !profile.Quorum; {
		case n.Askable() && hasCatalog:
			c.Servers = append(c.Servers, replication.Server{
				Addr: n.Addr, Engine: n.Engine, GetsWrites: WriterInUse(n.Stats), IsReadOnly: n.Role == cluster.RoleReadOnly,
			})
		case Silent(n.Stats):
			c.Silent = append(c.Silent, n.Addr)
		}
	}
	return c
}

// members returns the primaries of a mesh. records has an entry for each node, which may be nil.
func (r Report) members(records []*meshrecord.Report) (members []replication.Member) {
	for i, record := range records {
		if n := r.Nodes[i]; record != nil {
			members = append(members, replication.Member{
				Addr: n.Addr, IsWritable: n.Role == cluster.RoleWriter, Feeds: record.Feeds, Slots: slices.Collect(maps.Keys(record.Slots)),
			})
		}
	}
	return members
}

// CheckCommits finds the commits that wait for a standby. limit is the time for the servers' answers.
func (o *Observer) CheckCommits(ctx context.Context, limit time.Duration) replication.Findings {
	return o.checkCommits(ctx, Of(o.cluster.Stats(), time.Now()), limit)
}

func (o *Observer) checkCommits(ctx context.Context, r Report, limit time.Duration) replication.Findings {
	ctx, cancel := context.WithTimeout(ctx, limit+replication.Patience)
	defer cancel()
	return o.commits.Await(ctx, o.queryValue, r.cluster())
}

// CheckTables finds the tables that don't replicate. It also returns the primaries' catalogs.
func (o *Observer) CheckTables(ctx context.Context, limit time.Duration) (replication.Catalogs, replication.Findings) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	return replication.CheckTables(ctx, o.queryValue, Of(o.cluster.Stats(), time.Now()).cluster())
}
