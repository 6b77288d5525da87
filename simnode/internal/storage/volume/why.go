package volume

import (
	"fmt"

	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
)

// whyResolved is told to a transaction that someone else gave up on.
const whyResolved = "the transaction was settled as aborted before"

// whyDecided is told to a part that comes after its transaction's outcome.
const whyDecided = "the transaction that it belongs to is decided"

func whyEnded(id txlog.TxID) string {
	return fmt.Sprintf("incarnation %d of node %d has ended", id.Inc, id.Origin)
}

func whyVotes(counted, listed int, s *State) string {
	return fmt.Sprintf("%d of the %d votes listed count, %d are needed", counted, listed, s.majority())
}
