package origin

import (
	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/quorum/message"
)

// Outcome says what became of a transaction, as far as its origin knows.
type Outcome uint8

// The outcomes. Rejected, NoMajority, Refused and Cancelled are definite aborts.
const (
	OutcomeUnknown Outcome = iota // zero value, never in a Result
	Committed                     // in the log at Result.LSN
	Rejected                      // conflict with another transaction
	NoMajority                    // too few members answered in time
	Refused                       // the storage wrote a tombstone
	Cancelled                     // the caller gave it up before the first append
	InDoubt                       // appended, not answered in time: still being resolved
	Allocated                     // a sequence block, from Result.First
	NoAnswer                      // a sequence block that the storage did not give in time
)

// String names the outcome as the tests' scripts do.
func (o Outcome) String() string {
	switch o {
	case Committed:
		return "committed"
	case Rejected:
		return "rejected"
	case NoMajority:
		return "no-majority"
	case Refused:
		return "refused"
	case Cancelled:
		return "cancelled"
	case InDoubt:
		return "in-doubt"
	case Allocated:
		return "allocated"
	case NoAnswer:
		return "no-answer"
	default:
		return "unknown"
	}
}

// Final reports whether nothing more will be said about the transaction. Only
// InDoubt is followed by another Result.
func (o Outcome) Final() bool { return o != InDoubt && o != OutcomeUnknown }

// Result tells the session, and the node around it, about one transaction.
type Result struct {
	TxID    txlog.TxID
	Outcome Outcome

	// LSN and the next fields, for Committed, Refused and Allocated: where the record stands (0 for a Refused
	// whose tombstone the storage no longer names), what it says, and which nodes
	// may still read below it.
	LSN        txlog.LSN
	Record     message.Record
	Holders    []txlog.NodeID
	AllHolders bool

	// Reason and the next fields say why a proposal was Rejected, by which key, and who has it.
	Reason    message.RejectReason
	Key       txlog.Key
	Winner    txlog.TxID
	WinnerLSN txlog.LSN

	// Why is the storage's reason for Refused, and the node's for NoMajority.
	Why string
	// First is the first value of an Allocated block.
	First int64
}

// Output is what a step of the machine wants done. The zero value wants nothing.
type Output struct {
	Peers   []message.Message // to every other member
	Head    []message.Message // to the volume's head
	Results []Result
}

func (o *Output) add(more Output) {
	o.Peers = append(o.Peers, more.Peers...)
	o.Head = append(o.Head, more.Head...)
	o.Results = append(o.Results, more.Results...)
}
