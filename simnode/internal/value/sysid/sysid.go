package sysid

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
)

// The OIDs of the types.
const (
	TIDOID  = 27
	XIDOID  = 28
	CIDOID  = 29
	LSNOID  = 3220
	XID8OID = 5069
)

// ID is a value of any of the types: a number, which of a tid has the block above 16 bits
// of the row's place in it.
type ID struct {
	OID    uint32
	Number uint64
}

// size is how many bytes the binary form has.
func size(oid uint32) int {
	switch oid {
	case TIDOID:
		return 6
	case XIDOID, CIDOID:
		return 4
	}
	return 8
}

// Type implements types.Value.
func (v ID) Type() uint32 { return v.OID }

// AppendText implements types.Value.
func (v ID) AppendText(buf []byte, _ *time.Location) []byte {
	switch v.OID {
	case TIDOID:
		return fmt.Appendf(buf, "(%d,%d)", v.Number>>16, v.Number&0xffff)
	case LSNOID:
		return fmt.Appendf(buf, "%X/%X", v.Number>>32, uint32(v.Number))
	}
	return strconv.AppendUint(buf, v.Number, 10)
}

// AppendBinary implements types.Value.
func (v ID) AppendBinary(buf []byte) []byte {
	b := binary.BigEndian.AppendUint64(nil, v.Number)
	return append(buf, b[8-size(v.OID):]...)
}

// AppendKey implements types.Value.
func (v ID) AppendKey(buf []byte) []byte { return binary.BigEndian.AppendUint64(buf, v.Number) }

// Compare implements types.Value.
func (v ID) Compare(other any) int { return cmp.Compare(v.Number, other.(ID).Number) }

// Decode reads the binary form.
func Decode(b []byte, oid uint32) (ID, error) {
	if len(b) != size(oid) {
		return ID{}, sqlerr.New("08P01", "insufficient data left in message")
	}
	return ID{oid, binary.BigEndian.Uint64(append(make([]byte, 8-len(b)), b...))}, nil
}

// Parse reads the text form; name is that of the type.
func Parse(s string, oid uint32, name string) (ID, error) {
	bad := sqlerr.New("22P02", "invalid input syntax for type %s: \"%s\"", name, s)
	switch oid {
	case TIDOID:
		inner, opened := strings.CutPrefix(strings.TrimSpace(s), "(")
		inner, closed := strings.CutSuffix(inner, ")")
		block, offset, both := strings.Cut(inner, ",")
		b, err1 := strconv.ParseUint(strings.TrimSpace(block), 10, 32)
		o, err2 := strconv.ParseUint(strings.TrimSpace(offset), 10, 16)
		if !opened || !closed || !both || err1 != nil || err2 != nil {
			return ID{}, bad
		}
		return ID{oid, b<<16 | o}, nil
	case LSNOID:
		high, low, both := strings.Cut(s, "/")
		h, err1 := strconv.ParseUint(high, 16, 32)
		l, err2 := strconv.ParseUint(low, 16, 32)
		if !both || err1 != nil || err2 != nil {
			return ID{}, bad
		}
		return ID{oid, h<<32 | l}, nil
	}
	// As strtoul reads them: what isn't a number is 0, and too much is cut.
	text := strings.TrimSpace(s)
	end := 0
	for end < len(text) && text[end] >= '0' && text[end] <= '9' {
		end++
	}
	n, _ := strconv.ParseUint(text[:end], 10, 64)
	if size(oid) == 4 {
		n = uint64(uint32(n))
	}
	return ID{oid, n}, nil
}
