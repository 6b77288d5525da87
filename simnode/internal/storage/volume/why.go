package volume

import (
	"fmt"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/quorum/message"
)

// whyResolved is told to a transaction that someone else gave up on.
const whyResolved = "the transaction was settled as aborted before"

// whyDecided is told to a part that comes after its transaction's outcome.
const whyDecided = "the transaction that it belongs to is decided"

// whyDeclined is told to an append that is no later than one that was declined.
const whyDeclined = message.NoQuorum + ", or had none when the transaction was first sent"

func whyNoQuorum(left StorageSet) string {
	var missing []string
	for _, p := range (allStorage &^ left).parties() {
		missing = append(missing, fmt.Sprint(p.Storage))
	}
	return fmt.Sprintf("%s: %d of %d storage nodes answer, %d are needed (missing: %s)",
		message.NoQuorum, left.len(), StorageNodes, WriteQuorum, strings.Join(missing, ", "))
}

func whyEnded(id txlog.TxID) string {
	return fmt.Sprintf("incarnation %d of node %d has ended", id.Inc, id.Origin)
}

func whyVotes(counted, listed int, s *State) string {
	return fmt.Sprintf("%d of the %d votes listed count, %d are needed", counted, listed, s.majority())
}
