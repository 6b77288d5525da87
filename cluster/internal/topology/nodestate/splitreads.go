package nodestate

import (
	"time"

	"github.com/anywriter/anywriter/cluster/internal/topology/role"
)

// splitEvidence is a sign that a node's pooler sends some transactions to a standby, although no probe has
// met one. It holds for one server in one role: after a failover, a refused write has another explanation.
type splitEvidence struct {
	// server and role are what the latest probe has shown. Unlike the node's role, no refused write changes them.
	server string
	role   role.Role
	// txRefused is set if a transaction's write was refused while they stayed the same.
	txRefused bool
}

func (e *splitEvidence) recordProbe(server string, reported role.Role) {
	if server != e.server || reported != e.role {
		*e = splitEvidence{server: server, role: reported}
	}
}

// MaySplitReads reports whether the node's address may send a transaction that begins with a read to a standby.
func (s *State) MaySplitReads() bool { return s.SplitsReads || s.split.txRefused }

// PooledTxRefused says that a server behind the node's pooler has refused a write in a transaction that
// neither the program nor the driver had made read-only.
type PooledTxRefused struct{}

func (PooledTxRefused) apply(s *State, _ time.Time) Effects {
	s.split.txRefused = s.split.role == role.Writer // any other node is expected to refuse
	return Effects{}
}
