package message

import "github.com/anywriter/anywriter/simnode/internal/base/txlog"

// Heads is the number of processes that can be the volume's head, numbered from 0.
const Heads = 3

// Head gives the process that storage epoch e belongs to (rule 18). e must not be 0.
func (e Epoch) Head() uint8 { return uint8((e - 1) % Heads) }

// NoQuorum begins the reason of a Declined that the head sends for lack of storage nodes.
const NoQuorum = "the storage has no write quorum"

// Between the head and the nodes.
type (
	// Reign says that its sender is the head in Epoch. The other heads get it too.
	Reign struct{ Epoch Epoch }
	// Follow answers Reign. The node has applied the log up to Applied, and waits for the
	// outcome of no transaction below Open (rule 29).
	Follow struct {
		Applied txlog.LSN
		Open    txlog.TxID
	}
	// Declined answers Append or Resolve without a record. With an Epoch, the head of that
	// epoch will never log TxID (rule 28). Without one, TxID stands below LSN or will never
	// be logged (rule 29).
	Declined struct {
		TxID  txlog.TxID
		Epoch Epoch
		LSN   txlog.LSN
		Why   string
	}
	// Checkpoint stands for the log up to LSN. It answers a Fetch or a Fill below the cut.
	Checkpoint struct {
		LSN    txlog.LSN
		Pieces [][]byte // of package checkpoint
		VDL    txlog.LSN
		// Outcomes are those up to LSN that are not forgotten. Only a Fill gets them.
		Outcomes []Outcome
	}
)

// Outcome is where a transaction, a part or a request for a sequence block stands in the log.
type Outcome struct {
	TxID  txlog.TxID
	LSN   txlog.LSN
	Kind  RecordKind // Commit, Sequence, Part or Tombstone
	First int64      // Sequence: first unit of the block
}

// Slot is an Accept as EncodeShared has returned it. Its bytes never change.
type Slot struct{ Payload, Attachment []byte }

// Size is the length of both pieces in bytes.
func (s Slot) Size() int { return len(s.Payload) + len(s.Attachment) }

// Between the operator and the head.
type (
	// Reconfigure asks for a Config record if Expect is the present config epoch (rule 17).
	Reconfigure struct {
		Expect  Epoch
		Members []txlog.NodeID
	}
	// Configured answers Reconfigure with a configuration that is durable.
	Configured struct {
		Epoch   Epoch
		Members []txlog.NodeID
	}
)

// Among heads and storage nodes.
type (
	// Pulse is the head's heartbeat; the fields are those of Accept. A standby sends one
	// with Epoch 0 to ask whether a head is at work.
	Pulse struct {
		Epoch, Round, Volume Epoch
		Tail, VDL            txlog.LSN
		Stalled              bool // the head has no write quorum
	}
	// Standing answers Pulse.
	Standing struct {
		Storage          StorageID
		Promised, Volume Epoch
		Led              bool // a head that is not stalled was heard lately
		Asked            bool // a node got a lease lately
	}
	// Prepare asks for a promise of Epoch (rule 20). A storage node that is being refilled
	// sends one with Epoch 0 (rule 24).
	Prepare struct{ Epoch, Volume Epoch }
	// Promise answers Prepare with the storage node's state. Its log is durable up to
	// Settled, and Slots are what it has above.
	Promise struct {
		Storage          StorageID
		Promised, Volume Epoch
		TailEpoch, Round Epoch
		Tail, Settled    txlog.LSN
		Slots            []Slot
	}
	// Fill asks for the durable log after From (rule 30).
	Fill struct{ From txlog.LSN }
	// Filled answers Fill with durable records, in order.
	Filled struct{ Slots []Slot }
)

func (Reign) message()       {}
func (Follow) message()      {}
func (Declined) message()    {}
func (Checkpoint) message()  {}
func (Reconfigure) message() {}
func (Configured) message()  {}
func (Pulse) message()       {}
func (Standing) message()    {}
func (Prepare) message()     {}
func (Promise) message()     {}
func (Fill) message()        {}
func (Filled) message()      {}
