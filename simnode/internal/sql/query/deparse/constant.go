package deparse

import (
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// constant writes a literal with its type, unless that is what the literal has anyway.
func (w *writer) constant(t types.OID, value types.Datum, label bool) {
	if value == nil {
		w.put("NULL")
		if label {
			w.put("::", w.typeName(t, types.NoTypmod))
		}
		return
	}
	text := types.FormatText(t, value, nil)
	switch t {
	case types.Bool:
		w.put(choose(value == true, "true", "false"))
		return
	case types.Int4, types.Numeric, types.Float8, types.Float4:
		number := strings.Trim(text, "0123456789.e+") == "" && text[0] != '+'
		if number && (t == types.Int4 || t == types.Numeric && strings.ContainsAny(text, ".e")) {
			w.put(text)
			return
		}
	}
	w.put(quote(text))
	if label && t != types.Unknown {
		w.put("::", w.typeName(t, types.NoTypmod))
	}
}
