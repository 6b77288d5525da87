package message

import (
	"errors"
	"fmt"

	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
)

// Errors of Decode. They come wrapped with what was being read.
var (
	// ErrTruncated says that the bytes end before the message does.
	ErrTruncated = errors.New("message is truncated")
	// ErrMalformed says that a field has a value that no sender writes.
	ErrMalformed = errors.New("message is malformed")
	// ErrVersion says that the first byte is of another version of the codec.
	ErrVersion = errors.New("message is of an unknown version or kind")
)

// tag is the first byte of a message: the codec's version in the upper two bits
// and the kind of message in the lower six.
type tag byte

const (
	codecVersion = 1 << 6
	versionMask  = 3 << 6
)

const (
	tagPropose tag = codecVersion + 1 + iota
	tagVote
	tagAbort
	tagCommitted
	tagApplied
	tagAppend
	tagResolve
	tagDecided
	tagFenceRequest
	tagFenceReply
	tagFetch
	tagFetchReply
	tagAccept
	tagAccepted
	tagLeaseRequest
	tagLeaseGrant
	tagRelease
	tagForward
)

// encodable is what every message of this package implements beside Message:
// its tag, and how its fields stand in bytes.
type encodable interface {
	tag() tag
	put(w *writer)
}

// Encode gives the byte form of m: one tag byte, then the fields in the order of
// the struct, integers as varints. The result is the caller's. It panics if m is
// nil, which only a bug can bring about.
func Encode(m Message) []byte { return new(writer).message(make([]byte, 0, sizeHint(m)), m) }

// message appends the byte form of m to b.
func (w *writer) message(b []byte, m Message) []byte {
	e, ok := m.(encodable)
	if !ok {
		panic(fmt.Sprintf("message.Encode: %T has no byte form", m))
	}
	w.b = append(b, byte(e.tag()))
	e.put(w)
	b, w.b = w.b, nil
	return b
}

// fieldBytes holds the numbers of a message while they are small.
const fieldBytes = 24

// sizeHint guesses the encoded size in bytes so that Encode allocates once.
func sizeHint(m Message) int {
	switch m := m.(type) {
	case Propose:
		return fieldBytes + keysSize(m.Keys)
	case Committed:
		return fieldBytes + recordSize(&m.Record)
	case Append:
		return fieldBytes + recordSize(&m.Record)
	case Accept:
		return fieldBytes + recordSize(&m.Record)
	case FetchReply:
		size := fieldBytes
		for i := range m.Records {
			size += recordSize(&m.Records[i])
		}
		return size
	case Checkpoint:
		return fieldBytes + piecesSize(m.Pieces) + 16*len(m.Outcomes)
	case Promise:
		return fieldBytes + slotsSize(m.Slots)
	case Filled:
		return fieldBytes + slotsSize(m.Slots)
	default:
		return fieldBytes
	}
}

func recordSize(r *Record) int {
	return 32 + keysSize(r.Keys) + writesSize(r.Writes) + len(r.Packed) + 3*len(r.Votes) + 3*len(r.Members)
}

func keysSize(keys []txlog.KeyRef) int {
	size := 0
	for i := range keys {
		size += 5 + len(keys[i].Key)
	}
	return size
}

// Decode reads one message, which must fill b exactly. It never panics and never
// allocates more than a small multiple of len(b), whatever b holds. Errors are
// ErrTruncated, ErrMalformed or ErrVersion, wrapped. Keys and rows in the result alias b:
// b must not be changed afterwards. Empty slices come back nil.
func Decode(b []byte) (Message, error) {
	if len(b) == 0 {
		return nil, fmt.Errorf("decode: %w", ErrTruncated)
	}
	r := reader{b: b[1:]}
	m := r.message(tag(b[0]))
	if m == nil {
		return nil, fmt.Errorf("decode: first byte %#02x: %w", b[0], ErrVersion)
	}
	if r.err == nil && len(r.b) > 0 {
		r.err = fmt.Errorf("%d bytes after the end: %w", len(r.b), ErrMalformed)
	}
	if r.err != nil {
		return nil, fmt.Errorf("decode %T: %w", m, r.err)
	}
	return m, nil
}

// OutlineAccept reads an Accept for a caller that keeps b: the keys, writes and votes of its
// record are not looked at, and nothing is allocated. ok is false if b holds no Accept.
func OutlineAccept(b []byte) (m Accept, ok bool) {
	if len(b) == 0 || tag(b[0]) != tagAccept {
		return m, false
	}
	r := reader{b: b[1:], outline: true}
	m = getAccept(&r)
	return m, r.err == nil && len(r.b) == 0
}

// message reads the fields of the kind of message that t names; nil if no kind
// has that tag.
func (r *reader) message(t tag) Message {
	if t&versionMask != codecVersion {
		return nil
	}
	switch t {
	case tagPropose:
		return getPropose(r)
	case tagVote:
		return getVote(r)
	case tagAbort:
		return getAbort(r)
	case tagCommitted:
		return getCommitted(r)
	case tagApplied:
		return getApplied(r)
	case tagAppend:
		return getAppend(r)
	case tagResolve:
		return getResolve(r)
	case tagDecided:
		return getDecided(r)
	case tagFenceRequest:
		return getFenceRequest(r)
	case tagFenceReply:
		return getFenceReply(r)
	case tagFetch:
		return getFetch(r)
	case tagFetchReply:
		return getFetchReply(r)
	case tagAccept:
		return getAccept(r)
	case tagAccepted:
		return getAccepted(r)
	case tagLeaseRequest:
		return getLeaseRequest(r)
	case tagLeaseGrant:
		return getLeaseGrant(r)
	case tagRelease:
		return getRelease(r)
	case tagForward:
		return getForward(r)
	default:
		return r.storageMessage(t)
	}
}
