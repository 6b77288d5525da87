package volume

import (
	"fmt"
	"math/bits"

	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/quorum/message"
)

// Party is one end of a message: a database node, a storage node, the operator, or else a
// head. The zero value is head 0. A supervisor speaks as its node.
type Party struct {
	Node     txlog.NodeID
	Storage  message.StorageID
	Head     uint8
	Operator bool
}

// NodeParty is the database node id.
func NodeParty(id txlog.NodeID) Party { return Party{Node: id} }

// StorageParty is the storage node id.
func StorageParty(id message.StorageID) Party { return Party{Storage: id} }

// String gives a short form for logs, such as "n1", "s4" or "h0".
func (p Party) String() string {
	switch {
	case p.Node != 0:
		return fmt.Sprintf("n%d", p.Node)
	case p.Storage != 0:
		return fmt.Sprintf("s%d", p.Storage)
	case p.Operator:
		return "operator"
	default:
		return fmt.Sprintf("h%d", p.Head)
	}
}

// Output is a message to send, the same to each of To. All of it is read-only.
type Output struct {
	To      []Party
	Msg     message.Message
	encoded message.Slot // of Msg, if the sender has it anyway
}

// Encode returns the byte form of Msg.
func (o *Output) Encode(encoder *message.Encoder) (payload, attachment []byte) {
	if o.encoded.Payload != nil {
		return o.encoded.Payload, o.encoded.Attachment
	}
	return encoder.Encode(o.Msg)
}

// outbox gathers the outputs of one step.
type outbox struct {
	out []Output
	to  []Party // memory for their To
}

func (b *outbox) begin() {
	clear(b.out)
	b.out, b.to = b.out[:0], b.to[:0]
}

func (b *outbox) send(m message.Message, to ...Party) { b.sendEncoded(m, message.Slot{}, to...) }

func (b *outbox) sendEncoded(m message.Message, encoded message.Slot, to ...Party) {
	if len(to) > 0 {
		b.to = append(b.to, to...)
		b.out = append(b.out, Output{To: b.to[len(b.to)-len(to):], Msg: m, encoded: encoded})
	}
}

// StorageSet is a set of storage nodes.
type StorageSet uint8

const allStorage StorageSet = 1<<StorageNodes - 1

// Only returns the set of one storage node, which is empty if there is no such node.
func Only(id message.StorageID) StorageSet { return 1 << (id - 1) & allStorage }

func (s StorageSet) has(id message.StorageID) bool { return s&Only(id) != 0 }

func (s StorageSet) len() int { return bits.OnesCount8(uint8(s)) }

func (s StorageSet) parties() []Party {
	list := make([]Party, 0, StorageNodes)
	for id := message.StorageID(1); id <= StorageNodes; id++ {
		if s.has(id) {
			list = append(list, StorageParty(id))
		}
	}
	return list
}

// headsBut lists the heads other than one.
func headsBut(not uint8) (list []Party) {
	for head := range uint8(message.Heads) {
		if head != not {
			list = append(list, Party{Head: head})
		}
	}
	return list
}
