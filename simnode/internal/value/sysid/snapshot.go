package sysid

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
)

// The OIDs of pg_snapshot and of its predecessor txid_snapshot.
const (
	SnapshotOID     = 5038
	TxidSnapshotOID = 2970
)

// Snapshot says which transactions have ended: all below Min, and those below Max that are
// not in Running.
type Snapshot struct {
	OID      uint32
	Min, Max uint64
	Running  []uint64 // in rising order
}

// Sees reports whether a transaction has ended.
func (s Snapshot) Sees(number uint64) bool {
	return number < s.Max && !slices.Contains(s.Running, number)
}

// Type implements types.Value.
func (s Snapshot) Type() uint32 { return s.OID }

// AppendText implements types.Value.
func (s Snapshot) AppendText(buf []byte, _ *time.Location) []byte {
	buf = fmt.Appendf(buf, "%d:%d:", s.Min, s.Max)
	for _, n := range s.Running {
		buf = fmt.Appendf(buf, "%d,", n)
	}
	return bytes.TrimSuffix(buf, []byte(","))
}

// AppendBinary implements types.Value.
func (s Snapshot) AppendBinary(buf []byte) []byte {
	buf = binary.BigEndian.AppendUint32(buf, uint32(len(s.Running)))
	for _, n := range append([]uint64{s.Min, s.Max}, s.Running...) {
		buf = binary.BigEndian.AppendUint64(buf, n)
	}
	return buf
}

// AppendKey implements types.Value.
func (s Snapshot) AppendKey(buf []byte) []byte { return s.AppendBinary(buf) }

// Compare implements types.Value. SQL has no order of snapshots.
func (s Snapshot) Compare(other any) int {
	return bytes.Compare(s.AppendKey(nil), other.(Snapshot).AppendKey(nil))
}

// snapshotOf makes a snapshot of Min, Max and Running; bad if they don't fit together.
func snapshotOf(oid uint32, numbers []uint64, bad error) (Snapshot, error) {
	s := Snapshot{oid, numbers[0], numbers[1], slices.Compact(numbers[2:])}
	outside := func(n uint64) bool { return n < s.Min || n >= s.Max }
	if s.Min == 0 || s.Min > s.Max || !slices.IsSorted(s.Running) || slices.ContainsFunc(s.Running, outside) {
		return Snapshot{}, bad
	}
	return s, nil
}

// ParseSnapshot reads the text form.
func ParseSnapshot(text string, oid uint32) (Snapshot, error) {
	bad := sqlerr.New("22P02", "invalid input syntax for type pg_snapshot: \"%s\"", text)
	fields := strings.Split(text, ":")
	if len(fields) != 3 {
		return Snapshot{}, bad
	}
	if fields = append(fields[:2], strings.Split(fields[2], ",")...); fields[len(fields)-1] == "" {
		fields = fields[:len(fields)-1]
	}
	numbers := make([]uint64, len(fields))
	for i, field := range fields {
		var err error
		if numbers[i], err = strconv.ParseUint(strings.TrimLeft(field, " "), 10, 64); err != nil {
			return Snapshot{}, bad
		}
	}
	return snapshotOf(oid, numbers, bad)
}

// DecodeSnapshot reads the binary form.
func DecodeSnapshot(b []byte, oid uint32) (Snapshot, error) {
	bad := sqlerr.New("22P03", "invalid external pg_snapshot data")
	if len(b) < 20 || uint64(len(b)) != 20+8*uint64(binary.BigEndian.Uint32(b)) {
		return Snapshot{}, bad
	}
	var numbers []uint64
	for chunk := range slices.Chunk(b[4:], 8) {
		numbers = append(numbers, binary.BigEndian.Uint64(chunk))
	}
	return snapshotOf(oid, numbers, bad)
}
