package status

import (
	"context"
	"fmt"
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

// String returns a line for each finding, and below it the statements of its remedy.
func (f Findings) String() string {
	var text strings.Builder
	add := func(label string, findings []replication.Finding) {
		for _, finding := range findings {
			text.WriteString(Printable(label+finding.Summary()) + "\n")
			for _, line := range finding.Script() {
				text.WriteString("    " + Printable(line) + "\n")
			}
		}
	}
	add("Problem: ", f.Problems)
	add("Warning: ", f.Warnings)
	return text.String()
}

// Findings returns the report's problems and warnings, and a problem for each node whose replication has
// stopped. It excuses a node whose provider may be one that is down, which the report shows anyway.
// A lag is only a warning, because it may be intended or passing.
func (r Report) Findings() Findings {
	f := Findings{Problems: slices.Clone(r.Problems), Warnings: slices.Clone(r.Warnings)}
	for _, n := range r.Nodes {
		if n.MayBeReplacedWriter {
			f.Warnings = append(f.Warnings, replication.Finding{Node: n.Addr, What: "It is down, and the writer still subscribes to it.", Remedy: ReplacedWriterRemedy})
		}
		if n.ReplicationStopped && Usable(n.Stats) && !r.ProviderMayBeDown(n) {
			f.Problems = append(f.Problems, replication.Finding{Node: n.Addr, What: "Its replication has stopped.", Remedy: "Run anywriter doctor for the cause."})
		} else if !n.ReplicationStopped && n.Stats.Lag >= NotableLag {
			f.Warnings = append(f.Warnings, replication.Finding{
				Node: n.Addr, What: fmt.Sprintf("Its replication lags by at least %.1f s.", n.Stats.Lag.Seconds()),
				Remedy: "The command sees only the changes since its start, so use --watch to see whether the lag grows.",
			})
		}
	}
	return f
}

// ProviderMayBeDown reports whether a listed server that is down may be why a node's replication has stopped.
func (r Report) ProviderMayBeDown(n Node) bool {
	anyIsDown := slices.ContainsFunc(r.Nodes, func(n Node) bool { return !Usable(n.Stats) })
	hasPrimary := slices.ContainsFunc(r.Nodes, func(n Node) bool { return Usable(n.Stats) && n.Role == cluster.RoleWriter })
	return anyIsDown && (r.Placement.Elected || !hasPrimary) && !n.hasIdleSlot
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
				Addr: n.Addr, IsWritable: n.Role == cluster.RoleWriter || record.IsWriter(),
				Feeds: record.Feeds, Slots: slices.Collect(maps.Keys(record.Slots)),
			})
		}
	}
	return members
}

// markIdleSlots sets hasIdleSlot. records is as for members.
func (r *Report) markIdleSlots(records []*meshrecord.Report) {
	for i, subscriber := range records {
		if subscriber == nil {
			continue
		}
		r.Nodes[i].hasIdleSlot = slices.ContainsFunc(records, func(provider *meshrecord.Report) bool {
			return provider != nil && provider != subscriber && slices.ContainsFunc(subscriber.Feeds, func(feed string) bool {
				slot, exists := provider.Slots[feed]
				return exists && !slot.Active
			})
		})
	}
}

// tablesInterval is how long a series of reports keeps the check of the tables, which lists them all.
const tablesInterval = 15 * time.Second

// checkedTables is a result of replication.CheckTables, with the findings of replication.CheckSchemas.
type checkedTables struct {
	at       time.Time
	catalogs replication.Catalogs
	findings replication.Findings
}

// recentTables returns a recent check of the tables, or makes one.
func (o *Observer) recentTables(ctx context.Context, c replication.Cluster) *checkedTables {
	if last := o.tables.Load(); last != nil && time.Since(last.at) < tablesInterval {
		return last
	}
	catalogs, findings := replication.CheckTables(ctx, o.Query, c)
	if c.IsMesh {
		schemas := replication.CheckSchemas(ctx, o.Query, catalogs)
		findings.Problems, findings.Warnings = append(findings.Problems, schemas.Problems...), append(findings.Warnings, schemas.Warnings...)
	}
	checked := &checkedTables{time.Now(), catalogs, findings}
	if ctx.Err() == nil {
		o.tables.Store(checked)
	}
	return checked
}

// CheckCommits finds the commits that wait for a standby. limit is the time for the servers' answers.
func (o *Observer) CheckCommits(ctx context.Context, limit time.Duration) replication.Findings {
	return o.checkCommits(ctx, Of(o.cluster.Stats(), time.Now()), limit)
}

func (o *Observer) checkCommits(ctx context.Context, r Report, limit time.Duration) replication.Findings {
	ctx, cancel := context.WithTimeout(ctx, limit+replication.Patience)
	defer cancel()
	return o.commits.Await(ctx, o.Query, r.cluster())
}

// CheckTables finds the tables that don't replicate. It also returns the primaries' catalogs.
func (o *Observer) CheckTables(ctx context.Context, limit time.Duration) (replication.Catalogs, replication.Findings) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	return replication.CheckTables(ctx, o.Query, Of(o.cluster.Stats(), time.Now()).cluster())
}
