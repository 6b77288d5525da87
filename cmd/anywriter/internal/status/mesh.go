package status

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/internal/meshrecord"
)

// MeshWarning is a reason why a mesh's writes can't move. Both fields are sentences.
type MeshWarning struct {
	What   string `json:"what"`
	Remedy string `json:"remedy"`
}

// readRecord returns nil for a standby, and for a server that doesn't answer the query. It notes that error.
func (o *Observer) readRecord(ctx context.Context, n *Node) *meshrecord.Report {
	report, err := meshrecord.ReadWith(func(sql string) (values [][]byte, err error) {
		s := o.cluster.NewSession()
		defer s.Release()
		err = o.query(ctx, s, n.Addr, sql, func(row *cluster.Rows) error {
			for _, value := range row.Values() {
				values = append(values, bytes.Clone(value))
			}
			return nil
		})
		return values, err
	})
	if err != nil {
		n.Record = "unknown"
		n.Note = strings.TrimPrefix(n.Note+"; its record can't be read: "+err.Error(), "; ")
	}
	if err != nil || report.Position == 0 {
		return nil
	}
	return &report
}

// addRecords shows the nodes' records, and warns of what keeps the writes from moving. records has an entry for
// each node, which may be nil.
func (r *Report) addRecords(records []*meshrecord.Report) {
	where := func(holds func(*meshrecord.Report) bool) string {
		var addrs []string
		for i, record := range records {
			if record != nil && holds(record) {
				addrs = append(addrs, r.Nodes[i].Addr)
			}
		}
		return strings.Join(addrs, ", ")
	}
	warn := func(addrs, format, remedy string) {
		if addrs != "" {
			r.MeshWarnings = append(r.MeshWarnings, MeshWarning{What: fmt.Sprintf(format, meshrecord.Table, addrs), Remedy: remedy})
		}
	}
	for i, record := range records {
		if record != nil {
			r.Nodes[i].Record = describeRecord(record)
		}
	}
	const install = "Run anywriter mesh install --grant ROLE, with the role of your programs."
	warn(where(func(s *meshrecord.Report) bool { return s.Access == meshrecord.Absent }),
		"The table %s is missing on %s, so nothing records the writer, and anywriter mesh handover can't move the writes.", install)
	warn(where(func(s *meshrecord.Report) bool { return s.Access == meshrecord.Hidden }),
		"This role may not read the table %s on %s, so it can't follow the writer.", install)
	warn(where(func(s *meshrecord.Report) bool { return s.Access == meshrecord.Readable }),
		"This role may not change the table %s on %s, so its writes stop at the writer's next restart or handover, unless another role's program elects a writer.",
		"Ignore this if the role only reads. "+install)
	warn(where(func(s *meshrecord.Report) bool { return s.Record.IsLater() }),
		"A later version of the driver has written the table %s on %s, so this version can't elect a writer.", "Upgrade the driver and the command.")
	warn(where(func(s *meshrecord.Report) bool { return s.Record.Overtaken }),
		"The table %s says that the writes moved while %s was down or behind, or that it has lost its subscription to the writer. It may keep older rows, and gets no writes.",
		"Run anywriter mesh accept, which compares its rows with the writer's. Rebuild a server that differs.")
	if where(isCurrentReserve) == "" {
		warn(where(func(s *meshrecord.Report) bool {
			return s.Record.Lacks != meshrecord.LacksNothing && !s.Record.Overtaken
		}),
			"The table %s says that %s may lack commits, and no other reserve answers, so the writes can't move.",
			"Let the subscriptions catch up, and check that all servers have the same schema.")
	}
	if len(r.MeshWarnings) == 0 && where(func(s *meshrecord.Report) bool { return s.Record.Term > 0 }) == "" {
		warn(where(func(*meshrecord.Report) bool { return true }),
			"The table %s has no record on %s, so nothing records the writer.", "Run anywriter mesh install while all servers answer.")
	}
}

// ReplacedWriterRemedy is for a node with MayBeReplacedWriter.
const ReplacedWriterRemedy = "If it was the writer before the last failover, don't start it: its unsent commits could overwrite newer rows. " +
	"Run anywriter mesh handover --lost with its host, and rebuild it. If it was a reserve, start it."

// markReplacedWriters sets MayBeReplacedWriter. No record says which server a failover has replaced. records is as for addRecords.
func (r *Report) markReplacedWriters(records []*meshrecord.Report) {
	i := slices.IndexFunc(records, func(s *meshrecord.Report) bool { return s != nil && s.IsWriter() && s.Record.Move.To == s.Record.Term })
	if i < 0 {
		return
	}
	var slots []string
	for k, s := range records {
		if s != nil && k != i {
			slots = slices.AppendSeq(slots, maps.Keys(s.Slots))
		}
	}
	subscribesToMissing := len(meshrecord.Unmatched(records[i].Feeds, slots)) > 0
	for k, n := range r.Nodes {
		r.Nodes[k].MayBeReplacedWriter = subscribesToMissing && !n.Stats.State.Serving()
	}
}

func isCurrentReserve(r *meshrecord.Report) bool {
	return !r.IsWriter() && r.Record.Term > 0 && r.Record.Lacks == meshrecord.LacksNothing && !r.Record.Overtaken
}

func describeRecord(r *meshrecord.Report) string {
	switch r.Access {
	case meshrecord.Absent:
		return "no table"
	case meshrecord.Hidden:
		return "not readable"
	default:
		return r.Describe()
	}
}
