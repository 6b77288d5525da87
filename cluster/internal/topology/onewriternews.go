package topology

import (
	"fmt"

	"github.com/anywriter/anywriter/internal/meshrecord"
)

// This file logs what an operator must know of the one writer and its reserves, apart from the elector's verdicts.

// noteOvertaken logs a warning when a node's record first shows that the node is an overtaken reserve.
func (n *Node) noteOvertaken(r meshrecord.Record) {
	isOvertaken := r.Overtaken && r.State != meshrecord.Writer
	if was := n.overtaken.Swap(isOvertaken); isOvertaken && !was {
		n.topology.events.Warn(fmt.Sprintf("node %s is an overtaken reserve, which may keep older rows and gets no writes; "+
			"run anywriter mesh accept, which compares its rows, or rebuild it", n.addr))
	}
}

// noteOneWriter adds a WriterChanged event to news if a new view sends all writes to a different node. It skips clusters
// that elect their writer. The caller holds t.mu.
func (t *Topology) noteOneWriter(v *view, news *aftermath) {
	if v.elects || v.oneWriterPending || v.started != nil || len(v.nodes) < 2 {
		return
	}
	writer := v.placement().Node
	if n := v.usualWriteRoute().onlyNode(); n != nil && t.settings.MaxWriters == 1 {
		writer = n.addr
	}
	if writer == "" || writer == t.loggedWriter {
		return
	}
	why := "it is the first healthy writer in the order"
	if t.loggedWriter != "" {
		why += ", in place of " + t.loggedWriter
	}
	t.loggedWriter = writer
	news.reports = append(news.reports, func() { t.events.WriterChanged(writer, why) })
}
