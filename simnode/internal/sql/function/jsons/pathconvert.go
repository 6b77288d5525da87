package jsons

import (
	"slices"
	"strings"
	"time"

	"github.com/cockroachdb/apd/v3"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/value/jsonb"
	"github.com/anywriter/anywriter/simnode/internal/value/jsonpath"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// This file has the methods of PostgreSQL 17 that convert an item to another type, such as .integer() and .date().

var (
	numberMethods = map[string]types.OID{"bigint": types.Int8, "integer": types.Int4, "decimal": types.Numeric, "number": types.Numeric}
	timeMethods   = map[string]types.OID{
		"date": types.DateOID, "time": types.Time, "time_tz": types.Timetz, "timestamp": types.TimestampOID, "timestamp_tz": types.Timestamptz,
	}
)

// convert applies the conversion method n to the item v.
func (r *pathRun) convert(n *jsonpath.Node, v *jsonb.Value) (*jsonb.Value, error) {
	switch {
	case n.Str == "string":
		return r.toString(n, v)
	case n.Str == "boolean":
		return r.toBoolean(n, v)
	case numberMethods[n.Str] != 0:
		return r.toNumber(n, v)
	default:
		return r.toTime(n, v)
	}
}

// isText reports whether an item is a string, and not a date or a time.
func (r *pathRun) isText(v *jsonb.Value) bool { return v.Kind == jsonb.String && r.times[v] == nil }

func errNotApplicable(n *jsonpath.Node, code, kinds string) error {
	return soft(code, "jsonpath item method .%s() can only be applied to a %s", n.Str, kinds)
}

func errInvalidArgument(n *jsonpath.Node, v *jsonb.Value, to types.OID) error {
	info, _ := types.Lookup(to)
	return soft("22036", "argument \"%s\" of jsonpath item method .%s() is invalid for type %s", plainText(v), n.Str, info.SQLName)
}

// plainText returns a string, a number or a boolean without quotes.
func plainText(v *jsonb.Value) string {
	if v.Kind == jsonb.String {
		return v.Str
	}
	return string(v.AppendText(nil, nil))
}

func (r *pathRun) toString(n *jsonpath.Node, v *jsonb.Value) (*jsonb.Value, error) {
	if !v.IsScalar() || v.Kind == jsonb.Null {
		return nil, errNotApplicable(n, "22036", "boolean, string, numeric, or datetime value")
	}
	return jsonb.NewString(plainText(v)), nil
}

func (r *pathRun) toBoolean(n *jsonpath.Node, v *jsonb.Value) (*jsonb.Value, error) {
	switch {
	case v.Kind == jsonb.Number:
		if i, err := types.ParseText(types.Int4, types.NoTypmod, plainText(v)); err == nil {
			return jsonb.NewBool(i != int32(0)), nil
		}
	case r.isText(v):
		if b, err := types.ParseText(types.Bool, types.NoTypmod, v.Str); err == nil && v.Str == strings.TrimSpace(v.Str) {
			return jsonb.NewBool(b.(bool)), nil
		}
	case v.Kind == jsonb.Bool:
		return v, nil
	default:
		return nil, errNotApplicable(n, "22036", "boolean, string, or numeric value")
	}
	return nil, errInvalidArgument(n, v, types.Bool)
}

func (r *pathRun) toNumber(n *jsonpath.Node, v *jsonb.Value) (*jsonb.Value, error) {
	to := numberMethods[n.Str]
	var d types.Datum
	var err error
	switch {
	case v.Kind == jsonb.Number:
		d, err = types.Cast(v.Num, types.Numeric, to, types.NoTypmod, types.Explicit, r.c.Values)
	case r.isText(v):
		d, err = types.ParseTextIn(to, types.NoTypmod, v.Str, r.c.Values)
	default:
		return nil, errNotApplicable(n, "22036", "string or numeric value")
	}
	if err != nil {
		return nil, errInvalidArgument(n, v, to)
	}
	if number, isNumeric := d.(*apd.Decimal); isNumeric && number.Form != apd.Finite {
		return nil, soft("22036", "NaN or Infinity is not allowed for jsonpath item method .%s()", n.Str)
	}
	typmod, err := numericTypmodOf(n)
	if err != nil {
		return nil, err
	}
	if d, err = types.Cast(d, to, types.Numeric, typmod, types.Explicit, r.c.Values); err != nil {
		return nil, errInvalidArgument(n, v, to)
	}
	return jsonb.NewNumber(d.(*apd.Decimal)), nil
}

// numericTypmodOf returns the modifier that the arguments of .decimal() stand for.
func numericTypmodOf(n *jsonpath.Node) (int32, error) {
	if n.Left == nil {
		return types.NoTypmod, nil
	}
	precision, err := integerArgument(n, n.Left, "22036", "precision")
	var scale int32
	if err == nil && n.Right != nil {
		scale, err = integerArgument(n, n.Right, "22036", "scale")
	}
	if err != nil {
		return 0, err
	}
	return types.NumericTypmod(precision, scale)
}

func integerArgument(method, argument *jsonpath.Node, code, name string) (int32, error) {
	i, err := types.Cast(argument.Num, types.Numeric, types.Int4, types.NoTypmod, types.Explicit, types.Env{})
	if err != nil {
		return 0, soft(code, "%s of jsonpath item method .%s() is out of range for type integer", name, method.Str)
	}
	return i.(int32), nil
}

// timeSources has the types that each of the timeMethods converts.
var timeSources = map[types.OID][]types.OID{
	types.DateOID:      {types.DateOID, types.TimestampOID, types.Timestamptz},
	types.Time:         {types.Time, types.Timetz, types.TimestampOID, types.Timestamptz},
	types.Timetz:       {types.Time, types.Timetz, types.Timestamptz},
	types.TimestampOID: {types.DateOID, types.TimestampOID, types.Timestamptz},
	types.Timestamptz:  {types.DateOID, types.TimestampOID, types.Timestamptz},
}

func hasZone(t types.OID) bool { return t == types.Timetz || t == types.Timestamptz }

func (r *pathRun) toTime(n *jsonpath.Node, v *jsonb.Value) (*jsonb.Value, error) {
	if !r.isText(v) {
		return nil, errNotApplicable(n, "22031", "string")
	}
	typmod := types.NoTypmod
	if n.Left != nil {
		digits, err := integerArgument(n, n.Left, "22031", "time precision")
		if err != nil {
			return nil, err
		}
		typmod = min(digits, 6)
	}
	read, to := r.isoItem(v.Str), timeMethods[n.Str]
	if read == nil || !slices.Contains(timeSources[to], types.TypeOf(r.times[read])) {
		return nil, softError{sqlerr.New("22031", "%s format is not recognized: \"%s\"", n.Str, v.Str)}
	}
	from := types.TypeOf(r.times[read])
	if hasZone(from) != hasZone(to) && !r.zones {
		return nil, zoneNeeded(from, to)
	}
	d, err := types.Cast(r.times[read], from, to, typmod, types.Explicit, r.c.Values)
	if err != nil {
		return nil, err
	}
	c := *r.c
	if from == types.Timestamptz && to == from { // the item keeps the offset that it was written with
		c.Location = writtenZone(read.Str)
	}
	text, _ := scalar(&c, d, to)
	if to == types.Timetz {
		text = wholeZone(text)
	}
	item := jsonb.NewString(text)
	r.times[item] = d
	return item, nil
}

// writtenZone returns the zone of a timestamp's item, whose text has an offset such as +05:30.
func writtenZone(text string) *time.Location {
	text = strings.TrimSuffix(text, " BC")
	at, _ := time.Parse("-07:00", text[len(text)-len("-07:00"):])
	_, offset := at.Zone()
	return time.FixedZone("", offset)
}
