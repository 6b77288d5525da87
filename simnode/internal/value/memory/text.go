package memory

import (
	"bytes"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// textCopies is about how often a text is in memory while it is written: it grows by copying, and each level
// copies the one below.
const textCopies = 4

// TextFits is 53200 unless the statement has room for the text of a value. It looks only at rows and arrays inside
// each other, where each level doubles the quotes of the one below: thirty levels around one digit take a gigabyte.
func (b *Budget) TextFits(d types.Datum) error {
	if b == nil || !hasNestedParts(d) {
		return nil
	}
	return b.Fits(textCopies * measureText(d, b.limit).bytes)
}

func partsOf(d types.Datum) (parts []types.Datum, isCompound bool) {
	switch v := d.(type) {
	case *types.Record:
		return v.Values, true
	case *types.Array:
		return v.Items, true
	}
	return nil, false
}

func hasNestedParts(d types.Datum) bool {
	parts, _ := partsOf(d)
	return slices.ContainsFunc(parts, func(part types.Datum) bool {
		_, isCompound := partsOf(part)
		return isCompound
	})
}

// textSize describes a text. escapes counts its quotes and backslashes.
type textSize struct{ bytes, escapes int64 }

// measureText estimates the text of a value as a part of another one. It stops once that has more than limit bytes.
func measureText(d types.Datum, limit int64) (size textSize) {
	switch v := d.(type) {
	case nil, bool, int16, int32, int64, float64:
		return textSize{bytes: 8}
	case string:
		return textSize{int64(len(v)), int64(strings.Count(v, `"`) + strings.Count(v, `\`))}
	}
	parts, isCompound := partsOf(d)
	if !isCompound {
		text, _ := types.AppendText(nil, types.TypeOf(d), d, nil) // the caller meets the error again
		return textSize{int64(len(text)), int64(bytes.Count(text, []byte(`"`)) + bytes.Count(text, []byte(`\`)))}
	}
	const quotes, comma = 2, 1
	for i := 0; i < len(parts) && size.bytes <= limit; i++ {
		part := measureText(parts[i], limit)
		size.bytes += part.bytes + part.escapes + quotes + comma
		size.escapes += 2*part.escapes + quotes
	}
	size.bytes, size.escapes = min(size.bytes, limit+1), min(size.escapes, limit+1) // against an overflow
	return size
}
