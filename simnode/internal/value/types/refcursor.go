package types

import (
	"cmp"
	"time"
)

// Refcursor is the type of CursorName.
const Refcursor OID = 1790

// CursorName is a value of type refcursor.
type CursorName string

func parseCursorName(s string) (CursorName, error) { return CursorName(s), nil }

func decodeCursorName(b []byte) (CursorName, error) {
	_, err := checkString(string(b))
	return CursorName(b), err
}

// Type implements Value.
func (CursorName) Type() OID { return Refcursor }

// AppendText implements Value.
func (n CursorName) AppendText(buf []byte, _ *time.Location) []byte { return append(buf, n...) }

// AppendBinary implements Value.
func (n CursorName) AppendBinary(buf []byte) []byte { return append(buf, n...) }

// Compare implements Value.
func (n CursorName) Compare(other Datum) int { return cmp.Compare(n, other.(CursorName)) }

// AppendKey implements Value.
func (n CursorName) AppendKey(buf []byte) []byte { return append(append(buf, n...), 0) }
