package status

import (
	"github.com/anywriter/anywriter/cmd/anywriter/internal/replication"
	"github.com/anywriter/anywriter/internal/meshrecord"
)

// checkSpock finds the settings of Spock with which a server can't take part in a move of the writes. records has
// an entry for each node, which may be nil.
func (r Report) checkSpock(records []*meshrecord.Report) (f replication.Findings) {
	for i, record := range records {
		if record == nil {
			continue
		}
		if record.DiscardsFailed {
			f.Problems = append(f.Problems, replication.Finding{
				Node:   r.Nodes[i].Addr,
				What:   "Spock discards a transaction that it can't apply here, so this server may lack commits although it shows no lag. The writes don't move to it.",
				Remedy: "Set spock.exception_behaviour = sub_disable on all servers. spock.exception_log has the transactions that were discarded so far.",
			})
		}
		if record.IsSpockReadOnly {
			f.Problems = append(f.Problems, replication.Finding{
				Node:   r.Nodes[i].Addr,
				What:   "spock.readonly is on, so this server can't record the one writer, and no writer can be elected while it runs.",
				Remedy: "Reset that setting, and use default_transaction_read_only to keep the writes from a server.",
			})
		}
	}
	return f
}
