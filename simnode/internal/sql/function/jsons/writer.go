package jsons

import (
	"math"
	"strings"
	"time"

	"github.com/cockroachdb/apd/v3"

	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/hstore"
	"github.com/anywriter/anywriter/simnode/internal/value/jsonb"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// writer writes SQL values as json.
type writer struct {
	c   *core.Context
	buf []byte
}

func (w *writer) add(s string) { w.buf = append(w.buf, s...) }

func (w *writer) quoted(s string) { w.buf = jsonb.AppendQuoted(w.buf, s) }

// value writes a value of a type as to_json does.
func (w *writer) value(d types.Datum, oid types.OID) error { return w.pretty(d, oid, false) }

// pretty is value, with a line for each part of an array or a record if lines is set.
func (w *writer) pretty(d types.Datum, oid types.OID, lines bool) error {
	switch v := d.(type) {
	case nil:
		w.add("null")
	case jsonb.Text:
		w.add(string(v))
	case *jsonb.Value:
		w.buf = v.AppendText(w.buf, nil)
	case *hstore.Map:
		w.buf = v.JSONB().AppendText(w.buf, nil)
	case *types.Array:
		return w.array(v, lines)
	case *types.Record:
		return w.record(v, lines)
	default:
		text, bare := scalar(w.c, d, oid)
		if bare {
			w.add(text)
		} else {
			w.quoted(text)
		}
	}
	return nil
}

func (w *writer) separator(i int, lines bool) {
	if i == 0 {
		return
	}
	if w.add(","); lines {
		w.add("\n ")
	}
}

func (w *writer) array(a *types.Array, lines bool) error {
	if len(a.Dims) == 0 {
		w.add("[]")
		return nil
	}
	items := a.Items
	return w.level(a, 0, &items, lines)
}

// level writes the elements of one dimension.
func (w *writer) level(a *types.Array, dim int, items *[]types.Datum, lines bool) error {
	w.add("[")
	for i := range int(a.Dims[dim].Length) {
		w.separator(i, lines)
		var err error
		if dim+1 < len(a.Dims) {
			err = w.level(a, dim+1, items, false)
		} else {
			err = w.value((*items)[0], a.Elem)
			*items = (*items)[1:]
		}
		if err != nil {
			return err
		}
	}
	w.add("]")
	return nil
}

func (w *writer) record(r *types.Record, lines bool) error {
	w.add("{")
	for i, f := range r.Fields {
		w.separator(i, lines)
		w.quoted(f.Name)
		w.add(":")
		if err := w.value(r.Values[i], f.Type); err != nil {
			return err
		}
	}
	w.add("}")
	return nil
}

// key writes the key of an object.
func (w *writer) key(d types.Datum, oid types.OID) error {
	text, err := keyText(w.c, d, oid)
	if err == nil {
		w.quoted(text)
	}
	return err
}

// keyText is the text of a value that is an object's key.
func keyText(c *core.Context, d types.Datum, oid types.OID) (string, error) {
	switch d.(type) {
	case *types.Record, *types.Array, jsonb.Text, *jsonb.Value, *hstore.Map:
		return "", notScalar()
	}
	text, _ := scalar(c, d, oid)
	return text, nil
}

func notScalar() error {
	return refused("key value must be scalar, not array, composite, or json")
}

func textOf(c *core.Context, d types.Datum, oid types.OID) string {
	if _, ok := d.(types.Value); ok { // dates and timestamps are always in ISO's form
		return types.FormatTextIn(oid, d, types.Env{Location: c.Location, Times: c.Times})
	}
	return types.FormatText(c.Values.BaseType(oid), d, c.Location)
}

// scalar gives a value's text in json. bare says that it needs no quotes.
func scalar(c *core.Context, d types.Datum, oid types.OID) (text string, bare bool) {
	text = textOf(c, d, oid)
	switch v := d.(type) {
	case bool:
		if v {
			return "true", true
		}
		return "false", true
	case int16, int32, int64:
		return text, true
	case float32:
		return text, isFinite(float64(v))
	case float64:
		return text, isFinite(v)
	case *apd.Decimal:
		return text, v.Form == apd.Finite
	case types.Date:
		return text, false
	case types.Timestamp:
		return strings.Replace(text, " ", "T", 1), false
	case time.Time:
		return isoTime(text), false
	}
	return text, false
}

func isFinite(f float64) bool { return !math.IsNaN(f) && !math.IsInf(f, 0) }

// isoTime writes a timestamp with time zone as ISO 8601 does: with a T, and minutes in the
// zone.
func isoTime(text string) string {
	date, clock, ok := strings.Cut(text, " ")
	if !ok {
		return text // infinity
	}
	clock, era, _ := strings.Cut(clock, " ")
	clock = wholeZone(clock)
	if era != "" {
		clock += " " + era
	}
	return date + "T" + clock
}

// wholeZone adds the minutes to an offset from UTC that has only hours.
func wholeZone(clock string) string {
	if sign := strings.LastIndexAny(clock, "+-"); sign >= 0 && len(clock)-sign == len("+00") {
		clock += ":00"
	}
	return clock
}
