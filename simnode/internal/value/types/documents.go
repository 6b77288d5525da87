package types

import (
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/value/citext"
	"github.com/anywriter/anywriter/simnode/internal/value/hstore"
	"github.com/anywriter/anywriter/simnode/internal/value/jsonb"
	"github.com/anywriter/anywriter/simnode/internal/value/jsonpath"
	"github.com/anywriter/anywriter/simnode/internal/value/ltree"
	"github.com/anywriter/anywriter/simnode/internal/value/xml"
)

// addJSON adds json, jsonb and jsonpath.
func addJSON() {
	tables.readers[JSON] = reader{
		text:   func(s string, _ Env) (Datum, error) { return parseJSON(s) },
		binary: func(b []byte) (Datum, error) { return parseJSON(string(b)) },
	}
	tables.readers[JSONB] = reader{
		text:   func(s string, _ Env) (Datum, error) { return parseValid(s, jsonb.Parse) },
		binary: func(b []byte) (Datum, error) { return parseValid(string(b), parseBytes(jsonb.ParseBinary)) },
	}
	tables.readers[JSONPath] = reader{
		text: func(s string, env Env) (Datum, error) {
			return parseValid(s, func(s string) (*jsonpath.Path, error) { return jsonpath.ParseAs(s, env.Version) })
		},
		binary: func(b []byte) (Datum, error) { return parseValid(string(b), parseBytes(jsonpath.ParseBinary)) },
	}
	for _, to := range []OID{Bool, Int2, Int4, Int8, Float4, Float8, Numeric} {
		tables.casts[castPair{JSONB, to}] = func(d Datum, env Env) (Datum, error) { return fromJSONB(d.(*jsonb.Value), to, env) }
	}
}

// addXML adds xml. Unlike its output, a cast to a string keeps the XML declaration.
func addXML() {
	addTextual(xml.OID, xml.Parse, func(b []byte) (string, error) { return string(b), nil })
	for _, to := range []OID{Text, Varchar, Bpchar} {
		tables.casts[castPair{xml.OID, to}] = func(d Datum, _ Env) (Datum, error) { return string(d.(xml.Text)), nil }
	}
}

func parseJSON(s string) (Datum, error) {
	if _, err := checkString(s); err != nil {
		return nil, err
	}
	if err := jsonb.Check(s); err != nil {
		return nil, err
	}
	return jsonb.Text(s), nil
}

func parseBytes[T any](parse func(b []byte) (T, error)) func(s string) (T, error) {
	return func(s string) (T, error) { return parse([]byte(s)) }
}

// parseValid reads a text that the encoding can hold.
func parseValid[T any](s string, parse func(s string) (T, error)) (Datum, error) {
	if _, err := checkString(s); err != nil {
		return nil, err
	}
	v, err := parse(s)
	if err != nil {
		return nil, err
	}
	return v, nil
}

// fromJSONB casts a number, or true and false.
func fromJSONB(v *jsonb.Value, to OID, env Env) (Datum, error) {
	switch {
	case to == Bool && v.Kind == jsonb.Bool:
		return v.True, nil
	case to != Bool && v.Kind == jsonb.Number:
		return convert(v.Num, Numeric, to, env)
	}
	kind := v.Kind.String()
	if v.Kind == jsonb.Number {
		kind = "numeric"
	}
	return nil, sqlerr.New("22023", "cannot cast jsonb %s to type %s", kind, sqlName(to))
}

// addExtensions adds citext, hstore and the types of ltree.
func addExtensions() {
	addTextual(citext.OID, func(s string) (citext.Text, error) { return citext.Text(s), nil }, func(b []byte) (string, error) { return string(b), nil })
	addTextual(ltree.PathOID, ltree.ParsePath, ltree.TextOf)
	addTextual(ltree.PatternOID, ltree.ParsePattern, ltree.TextOf)
	addTextual(ltree.SearchOID, ltree.ParseSearch, ltree.TextOf)
	addReader(hstore.OID, hstore.Parse, func(b []byte) (*hstore.Map, error) { return hstore.Decode(b, checkString) })
	tables.casts[castPair{TextArray, hstore.OID}] = func(d Datum, _ Env) (Datum, error) { return arrayToHstore(d.(*Array)) }
	tables.casts[castPair{hstore.OID, JSONB}] = func(d Datum, _ Env) (Datum, error) { return d.(*hstore.Map).JSONB(), nil }
	tables.casts[castPair{hstore.OID, JSON}] = func(d Datum, _ Env) (Datum, error) { return jsonb.Text(d.(*hstore.Map).JSONB().String()), nil }
}

// addTextual adds a type whose binary form holds its text.
func addTextual[T any](oid OID, parse func(s string) (T, error), textOf func(b []byte) (string, error)) {
	tables.readers[oid] = reader{
		text: func(s string, _ Env) (Datum, error) { return parseValid(s, parse) },
		binary: func(b []byte) (Datum, error) {
			s, err := textOf(b)
			if err != nil {
				return nil, err
			}
			return parseValid(s, parse)
		},
	}
}

func arrayToHstore(a *Array) (Datum, error) {
	switch {
	case len(a.Dims) > 2:
		return nil, sqlerr.New("2202E", "wrong number of array subscripts")
	case len(a.Dims) == 2 && a.Dims[1].Length != 2:
		return nil, sqlerr.New("2202E", "array must have two columns")
	case len(a.Items)%2 != 0:
		return nil, sqlerr.New("2202E", "array must have even number of elements")
	}
	return checked(hstore.FromFlat(a.Items))
}
