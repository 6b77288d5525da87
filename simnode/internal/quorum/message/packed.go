package message

import (
	"encoding/binary"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
)

// Packed is writes in their byte form, which never changes. The writes of a part stay so on
// their way through the log, and in a cache until they are read.
type Packed []byte

// Pack encodes writes.
func Pack(writes []txlog.Write) Packed {
	w := writer{b: make([]byte, 0, writesSize(writes))}
	w.writes(writes)
	return w.b
}

// Unpack appends the writes to dst. Their keys and rows alias p.
func (p Packed) Unpack(dst []txlog.Write) ([]txlog.Write, error) {
	r := reader{b: p}
	dst = r.writes(dst)
	return dst, r.err
}

// At gives write i of those that Unpack would give.
func (p Packed) At(i int) (w txlog.Write) {
	r := reader{b: p}
	for range min(i+1, r.count(3)) {
		r.write(&w)
	}
	return w
}

func (r *reader) write(w *txlog.Write) {
	w.Table = r.u32()
	// A load reads each write on every node. Most have a short key and row, and haven't moved.
	if b := r.b; len(b) > 0 && b[0] < 0x80 && int(b[0])+1 < len(b) {
		row := int(b[0]) + 1
		if end := row + int(b[row]); b[row] < 0x80 && row < end && end < len(b) && b[end] == 0 {
			w.Key, w.Row, w.MovedTo, r.b = asKey(b[1:row]), b[row+1:end:end], "", b[end+1:]
			return
		}
	}
	w.Key, w.Row, w.MovedTo = r.key(), r.row(), r.key()
}

func (r *reader) writes(dst []txlog.Write) []txlog.Write {
	n := r.count(3)
	dst = slices.Grow(dst, n)
	for range n {
		dst = dst[:len(dst)+1]
		r.write(&dst[len(dst)-1])
	}
	return dst
}

func writesSize(writes []txlog.Write) int {
	size := 2
	for i := range writes {
		n := len(writes[i].Key) + len(writes[i].Row) + len(writes[i].MovedTo)
		size += 8 + n + min(n>>7, 8) // longer fields have longer lengths
	}
	return size
}

func (w *writer) writes(v []txlog.Write) {
	w.uint(uint64(len(v)))
	for i := range v {
		w.write(&v[i])
	}
}

func (w *writer) write(v *txlog.Write) {
	w.uint(uint64(v.Table))
	w.string(string(v.Key))
	w.row(v.Row)
	w.string(string(v.MovedTo))
}

// MaxSize gives the most bytes that AppendWrite needs.
func MaxSize(w txlog.Write) int {
	return 4*binary.MaxVarintLen32 + len(w.Key) + len(w.Row) + len(w.MovedTo)
}

// AppendWrite appends the byte form of one write.
func AppendWrite(b []byte, v txlog.Write) []byte {
	w := writer{b: b}
	w.write(&v)
	return w.b
}

// FirstWrite reads what AppendWrite has put at the beginning of b. Its keys and row alias those
// bytes, which must never change.
func FirstWrite(b []byte) (w txlog.Write) {
	r := reader{b: b}
	r.write(&w)
	return w
}
