package jsons

import (
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/jsonb"
	"github.com/anywriter/anywriter/simnode/internal/value/memory"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// Options select a constructor or an aggregate of SQL/JSON.
type Options struct {
	Binary                   bool // jsonb, not json
	Object                   bool // an object of keys and values in turn, not an array
	AbsentOnNull, UniqueKeys bool
}

// AggregateName returns the name of the aggregate in pg_proc.
func (o Options) AggregateName() string {
	name := "json"
	if o.Binary {
		name = "jsonb"
	}
	if o.Object {
		name += "_object"
	}
	name += "_agg"
	if o.Object && o.UniqueKeys {
		name += "_unique"
	}
	if o.AbsentOnNull {
		name += "_strict"
	}
	return name
}

// Constructor returns the code of JSON_OBJECT or JSON_ARRAY for arguments of those types.
func (o Options) Constructor(of []types.OID) core.Code {
	build, width := buildArray, 1
	switch {
	case o.Object && o.Binary:
		build, width = buildObjectB, 2
	case o.Object:
		build, width = buildObject, 2
	case o.Binary:
		build = buildArrayB
	}
	return core.Code{Fn: func(c *core.Context, args []types.Datum) (types.Datum, error) {
		filter := memberFilter{Options: o}
		var kept []types.Datum
		var keptTypes []types.OID
		for i := 0; i < len(args); i += width {
			if o.AbsentOnNull && !o.Binary && !o.UniqueKeys && args[i+width-1] == nil {
				continue // even its key may be NULL
			}
			if ok, err := filter.admit(c, args[i:i+width], of[i]); err != nil {
				return nil, err
			} else if ok {
				kept, keptTypes = append(kept, args[i:i+width]...), append(keptTypes, of[i:i+width]...)
			}
		}
		return build(c, kept, keptTypes)
	}}
}

func (o Options) bindAggregate(call core.Call) core.NewAccumulator {
	return func(c *core.Context, _ []types.Datum) core.Accumulator {
		a := &filteredAgg{c: c, keyType: call.Args[0], filter: memberFilter{Options: o}}
		switch {
		case o.Binary && o.Object:
			a.inner, a.empty = &treeAgg{c: c, of: call.Args}, jsonb.NewObject(nil, nil)
		case o.Binary:
			a.inner, a.empty = &treeAgg{c: c, of: call.Args}, jsonb.NewArray(nil)
		case o.Object:
			a.inner, a.empty = &textAgg{c: c, of: call.Args, end: " }"}, jsonb.Text("{  }")
		default:
			a.inner, a.empty = &textAgg{c: c, of: call.Args, end: "]"}, jsonb.Text("[]")
		}
		return a
	}
}

// memberFilter applies ABSENT ON NULL and WITH UNIQUE KEYS to the members of one object or array.
type memberFilter struct {
	Options
	seen map[string]bool // also the keys of absent members
}

// admit reports whether a value, or a key and its value, belongs in the result. It admits a NULL
// key, which the builder refuses.
func (f *memberFilter) admit(c *core.Context, member []types.Datum, keyType types.OID) (bool, error) {
	if f.Object && member[0] == nil {
		return true, nil
	}
	if f.Object && f.UniqueKeys {
		key, err := keyText(c, member[0], keyType)
		switch {
		case err != nil:
			return false, err
		case f.seen[key] && f.Binary:
			return false, sqlerr.New("22030", "duplicate JSON object key value")
		case f.seen[key]:
			return false, sqlerr.New("22030", "duplicate JSON object key value: %s", jsonb.AppendQuoted(nil, key))
		case f.seen == nil:
			f.seen = map[string]bool{}
		}
		f.seen[key] = true
	}
	return !f.AbsentOnNull || member[len(member)-1] != nil, nil
}

// filteredAgg aggregates the rows that its filter admits.
type filteredAgg struct {
	c       *core.Context
	keyType types.OID
	filter  memberFilter
	inner   interface {
		core.Accumulator
		core.Collector
	}
	// empty is the result if the filter has skipped every row.
	empty types.Datum
	// skipped is set if the filter has skipped the latest row.
	skipped bool
}

func (a *filteredAgg) Add(args []types.Datum) error {
	ok, err := a.filter.admit(a.c, args, a.keyType)
	a.skipped = !ok
	if a.skipped {
		return err
	}
	return a.inner.Add(args)
}

// Keeps implements core.Collector.
func (a *filteredAgg) Keeps(args []types.Datum) (bytes int64) {
	if a.filter.seen != nil {
		bytes = memory.Row(args[:1])
	}
	if !a.skipped {
		bytes += a.inner.Keeps(args)
	}
	return bytes
}

func (a *filteredAgg) Result() (types.Datum, error) {
	d, err := a.inner.Result()
	if d == nil && a.skipped {
		return a.empty, err
	}
	return d, err
}

// Predicate returns the code of IS JSON for a text, json or jsonb. itemType is OBJECT, ARRAY,
// SCALAR or "".
func Predicate(itemType string, uniqueKeys bool) core.Code {
	return fn(func(args []types.Datum) (types.Datum, error) {
		d := args[0]
		if s, ok := d.(string); ok {
			d = jsonb.Text(s)
		}
		v, err := readParts(d, uniqueKeys)
		if sqlerr.HasCode(err, "54001") {
			return nil, err
		}
		if err != nil || uniqueKeys && hasDuplicateKeys(v) {
			return false, nil
		}
		found := "SCALAR"
		switch v.Kind {
		case jsonb.Object:
			found = "OBJECT"
		case jsonb.Array:
			found = "ARRAY"
		}
		return itemType == "" || itemType == found, nil
	})
}

func hasDuplicateKeys(v *jsonb.Value) bool {
	distinct := slices.Compact(slices.Sorted(slices.Values(v.Keys)))
	return len(distinct) < len(v.Keys) || slices.ContainsFunc(v.Items, hasDuplicateKeys)
}

// Conversion returns the code of FORMAT JSON or RETURNING. It is an explicit cast, except that a
// bytea holds the text in an encoding, "" for UTF8.
func Conversion(from, to types.OID, typmod int32, encoding string) core.Code {
	return core.Code{Two: func(c *core.Context, d, _ types.Datum) (types.Datum, error) {
		switch {
		case d == nil:
		case encoding != "" && encoding != "UTF8":
			return nil, refused("invalid source encoding name \"%s\"", encoding)
		case from == types.Bytea:
			text, err := types.ParseText(types.Text, types.NoTypmod, string(d.([]byte)))
			if err != nil {
				return nil, err
			}
			return types.Cast(text, types.Text, to, typmod, types.Explicit, c.Values)
		case to == types.Bytea:
			return []byte(types.FormatText(from, d, nil)), nil
		}
		return types.Cast(d, from, to, typmod, types.Explicit, c.Values)
	}}
}
