package jsons

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode"

	"github.com/cockroachdb/apd/v3"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/jsonb"
	"github.com/anywriter/anywriter/simnode/internal/value/jsonpath"
	"github.com/anywriter/anywriter/simnode/internal/value/tochar"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// numeric calls a function of numerics by its name.
func (r *pathRun) numeric(name string, args ...*apd.Decimal) (*apd.Decimal, error) {
	of, values := make([]types.OID, len(args)), make([]types.Datum, len(args))
	for i, d := range args {
		of[i], values[i] = types.Numeric, d
	}
	for _, p := range pgdata.ProcsNamed(name) {
		if !slices.Equal(p.Args, of) {
			continue
		}
		code, ok := core.Bind(p, core.Call{Args: of, Result: types.Numeric})
		if !ok {
			break
		}
		var d types.Datum
		var err error
		switch {
		case code.Fn != nil:
			d, err = code.Fn(r.c, values)
		case len(args) == 1:
			d, err = code.Two(r.c, values[0], nil)
		default:
			d, err = code.Two(r.c, values[0], values[1])
		}
		if err != nil {
			return nil, err
		}
		return d.(*apd.Decimal), nil
	}
	return nil, sqlerr.Unsupported("function " + name)
}

func (r *pathRun) method(n *jsonpath.Node, v *jsonb.Value, yield sink) error {
	switch n.Str {
	case "type":
		name := v.Kind.String()
		if t := r.times[v]; t != nil {
			info, _ := types.Lookup(types.TypeOf(t))
			name = info.SQLName
		}
		return r.next(n, jsonb.NewString(name), yield)
	case "size":
		size := 1
		if v.Kind == jsonb.Array {
			size = len(v.Items)
		} else if !r.lax && !r.ignore {
			return soft("22039", "jsonpath item method .size() can only be applied to an array")
		}
		return r.next(n, jsonb.NewNumber(types.DecimalFromInt(int64(size))), yield)
	case "double":
		return r.double(n, v, yield)
	case "keyvalue":
		return r.keyValue(n, v, yield)
	}
	if v.Kind != jsonb.Number {
		return soft("22036", "jsonpath item method .%s() can only be applied to a numeric value", n.Str)
	}
	d, err := r.numeric(n.Str, v.Num)
	if err != nil {
		return err
	}
	return r.next(n, jsonb.NewNumber(d), yield)
}

func (r *pathRun) double(n *jsonpath.Node, v *jsonb.Value, yield sink) error {
	const code = "22036"
	switch {
	case v.Kind == jsonb.Number:
		if _, err := types.DecimalToFloat(v.Num); err != nil {
			return soft(code, "numeric argument of jsonpath item method .double() is out of range for type double precision")
		}
		return r.next(n, v, yield)
	case !r.isText(v):
		return soft(code, "jsonpath item method .double() can only be applied to a string or numeric value")
	}
	d, err := types.ParseText(types.Float8, types.NoTypmod, v.Str)
	if err != nil || !isFinite(d.(float64)) {
		return soft(code, "string argument of jsonpath item method .double() is not a valid representation of a double precision number")
	}
	return r.next(n, jsonb.NewNumber(types.FloatToDecimal(d.(float64))), yield)
}

// keyValue gives an object for each pair, with a number that is the same for all pairs of
// one object: its place in the one that it was taken from.
func (r *pathRun) keyValue(n *jsonpath.Node, v *jsonb.Value, yield sink) error {
	if v.Kind != jsonb.Object {
		return soft("2203C", "jsonpath item method .keyvalue() can only be applied to an object")
	}
	const objects = 10000000000 // so many places has each
	id := int64(r.base.Offset(v)) + r.baseID*objects
	base, baseID := r.base, r.baseID
	for i, key := range v.Keys {
		pair := jsonb.NewObject([]string{"key", "value", "id"}, []*jsonb.Value{
			jsonb.NewString(key), v.Items[i], jsonb.NewNumber(types.DecimalFromInt(id)),
		})
		r.base, r.baseID = pair, r.objects
		r.objects++
		err := r.next(n, pair, yield)
		r.base, r.baseID = base, baseID
		if err != nil {
			return err
		}
	}
	return nil
}

// isoTemplates are what .datetime() tries, in this order, if it is given no template.
var isoTemplates = sync.OnceValue(func() []tochar.Standard {
	texts := []string{"yyyy-mm-dd"}
	for _, date := range []string{"", "yyyy-mm-dd ", `yyyy-mm-dd"T"`} {
		for _, end := range []string{".USTZH:TZM", ".USTZH", "TZH:TZM", "TZH", ".US", ""} {
			texts = append(texts, date+"HH24:MI:SS"+end)
		}
	}
	out := make([]tochar.Standard, len(texts))
	for i, text := range texts {
		out[i], _ = tochar.NewStandard(text) // they are well formed
	}
	return out
})

func (r *pathRun) datetime(n *jsonpath.Node, v *jsonb.Value, yield sink) error {
	if !r.isText(v) {
		return soft("22031", "jsonpath item method .datetime() can only be applied to a string")
	}
	if n.Left != nil {
		template, err := tochar.NewStandard(n.Left.Str)
		if err != nil {
			return err
		}
		item, err := r.timeItem(template, v.Str)
		if err != nil {
			return softError{err}
		}
		return r.next(n, item, yield)
	}
	if item := r.isoItem(v.Str); item != nil {
		return r.next(n, item, yield)
	}
	return softError{sqlerr.New("22031", "datetime format is not recognized: \"%s\"", v.Str).
		WithHint("Use a datetime template argument to specify the input data format.")}
}

// isoItem is timeItem with the first of the isoTemplates that fits, or nil. From PostgreSQL 17 on, a zone's
// abbreviation such as Z may follow the seconds.
func (r *pathRun) isoItem(text string) *jsonb.Value {
	clock := strings.TrimRightFunc(text, unicode.IsLetter)
	zone := text[len(clock):]
	if r.c.Values.Version >= pgdata.V17 && r.c.Values.Dates().IsAbbreviation(zone) && !strings.HasSuffix(clock, " ") {
		if midnight, err := types.ParseTextIn(types.Timetz, types.NoTypmod, "00:00 "+zone, r.c.Values); err == nil {
			text = clock + strings.TrimPrefix(types.FormatText(types.Timetz, midnight, nil), "00:00:00")
		}
	}
	for _, template := range isoTemplates() {
		if item, err := r.timeItem(template, text); err == nil {
			return item
		}
	}
	return nil
}

// timeItem reads a date, a time or both, and notes the value of the item that it returns.
func (r *pathRun) timeItem(template tochar.Standard, text string) (*jsonb.Value, error) {
	read, err := template.Read(text)
	if err != nil {
		return nil, err
	}
	at := read.Date.Add(time.Duration(read.Micros) * time.Microsecond)
	if read.Precision > 0 {
		at = at.Round(time.Duration(math.Pow10(9 - read.Precision)))
	}
	year, era := at.Year(), ""
	if year <= 0 {
		year, era = 1-year, " BC"
	}
	date, clock := fmt.Sprintf("%04d%s", year, at.Format("-01-02")), at.Format("15:04:05.999999")
	if template.Zoned {
		clock += time.Time{}.In(time.FixedZone("", read.Offset)).Format("-07:00")
	}
	var oid types.OID
	switch {
	case !template.Timed:
		oid, text = types.DateOID, date+era
	case template.Dated && template.Zoned:
		oid, text = types.Timestamptz, date+"T"+clock+era
	case template.Dated:
		oid, text = types.TimestampOID, date+"T"+clock+era
	case template.Zoned:
		oid, text = types.Timetz, clock
	default:
		oid, text = types.Time, clock
	}
	d, err := types.ParseText(oid, types.NoTypmod, text)
	if err != nil {
		return nil, err
	}
	item := jsonb.NewString(text)
	if r.times == nil {
		r.times = map[*jsonb.Value]types.Datum{}
	}
	r.times[item] = d
	return item, nil
}

func zoneNeeded(from, to types.OID) error {
	name := func(oid types.OID) string {
		info, _ := types.Lookup(oid)
		return info.Name
	}
	return sqlerr.New("0A000", "cannot convert value from %s to %s without time zone usage", name(from), name(to)).
		WithHint("Use *_tz() function for time zone support.")
}
