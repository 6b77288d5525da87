package node

import "github.com/anywriter/anywriter/simnode/internal/base/txlog"

// recentAborts remembers the latest transactions that their origins have aborted, because an Abort
// may overtake its proposal (rule 4). A newer entry may replace an older one. That is safe: the late
// proposal then reserves its keys until it counts as an orphan. The zero value is empty.
type recentAborts [256]txlog.TxID

func (r *recentAborts) add(id txlog.TxID) { *r.slot(id) = id }

func (r *recentAborts) has(id txlog.TxID) bool { return *r.slot(id) == id }

// slot keeps the entries of different origins apart, although their sequence numbers are often close.
func (r *recentAborts) slot(id txlog.TxID) *txlog.TxID {
	const originStride = 53
	return &r[(id.Seq+originStride*uint64(id.Origin))%uint64(len(r))]
}
