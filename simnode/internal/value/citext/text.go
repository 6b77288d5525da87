package citext

import (
	"strings"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/value/collation"
)

// OID is that of the type.
const OID = pgdata.FirstExtensionOID

// Text is a value as it was written.
type Text string

// Lower is what counts in comparisons.
func (t Text) Lower() string { return strings.ToLower(string(t)) }

// Type implements types.Value.
func (t Text) Type() uint32 { return OID }

// AppendText implements types.Value.
func (t Text) AppendText(buf []byte, _ *time.Location) []byte { return append(buf, t...) }

// AppendBinary implements types.Value.
func (t Text) AppendBinary(buf []byte) []byte { return append(buf, t...) }

// Compare implements types.Value.
func (t Text) Compare(other any) int { return collation.Compare(t.Lower(), other.(Text).Lower()) }

// AppendKey implements types.Value.
func (t Text) AppendKey(buf []byte) []byte { return collation.AppendKey(buf, t.Lower()) }
