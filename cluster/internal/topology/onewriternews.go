package topology

import (
	"fmt"

	"github.com/anywriter/anywriter/internal/meshrecord"
)

// This file logs what an operator must know of the one writer and its reserves, apart from the elector's verdicts.

// noteOvertaken takes a node's record, and warns when the node has become an overtaken reserve.
func (n *Node) noteOvertaken(r meshrecord.Record) {
	isOvertaken := r.Overtaken && r.State != meshrecord.Writer
	if was := n.overtaken.Swap(isOvertaken); isOvertaken && !was {
		n.topology.events.Warn(fmt.Sprintf("node %s is an overtaken reserve, which may keep older rows and gets no writes; "+
			"run anywriter mesh accept, which compares its rows, or rebuild it", n.addr))
	}
}

// noteOneWriter adds a report to news if a new view has another one writer, where that isn't elected. The caller holds t.mu.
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
