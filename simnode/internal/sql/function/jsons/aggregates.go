package jsons

import (
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/jsonb"
	"github.com/anywriter/anywriter/simnode/internal/value/memory"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

func aggregates() map[string]core.Aggregate {
	out := map[string]core.Aggregate{}
	for _, o := range []Options{{}, {AbsentOnNull: true}, {UniqueKeys: true}, {AbsentOnNull: true, UniqueKeys: true}} {
		for _, o.Binary = range []bool{false, true} {
			for _, o.Object = range []bool{false, true} {
				out[o.AggregateName()] = core.Aggregate{Bind: o.bindAggregate}
			}
		}
	}
	return out
}

func nullKey() error { return refused("field name must not be null") }

// textAgg is json_agg, and with two arguments json_object_agg.
type textAgg struct {
	writer
	of  []types.OID
	end string
}

func (a *textAgg) Add(args []types.Datum) error {
	first := a.buf == nil
	if len(args) == 2 {
		if args[0] == nil {
			return nullTextKey(a.c, nullKey())
		}
		if first {
			a.add("{ ")
		} else {
			a.add(", ")
		}
		if err := a.key(args[0], a.of[0]); err != nil {
			return err
		}
		a.add(" : ")
		return a.value(args[1], a.of[1])
	}
	if first {
		a.add("[")
	} else {
		a.add(", ")
		if a.structured() && args[0] != nil {
			a.add("\n ")
		}
	}
	return a.value(args[0], a.of[0])
}

// Keeps implements core.Collector. The text grows by copying, and the result is another copy.
func (a *textAgg) Keeps(args []types.Datum) int64 { return 2 * memory.Row(args) }

// structured reports whether the elements are arrays or records, which get lines of their
// own.
func (a *textAgg) structured() bool {
	info := a.c.Values.Info(a.c.Values.BaseType(a.of[0]))
	return info.Elem != 0 || info.Kind == 'c' || info.OID == types.RecordOID
}

func (a *textAgg) Result() (types.Datum, error) {
	if a.buf == nil {
		return nil, nil
	}
	return jsonb.Text(string(a.buf) + a.end), nil
}

// treeAgg is jsonb_agg, and with two arguments jsonb_object_agg.
type treeAgg struct {
	c     *core.Context
	of    []types.OID
	keys  []string
	items []*jsonb.Value
}

func (a *treeAgg) Add(args []types.Datum) error {
	last := len(args) - 1
	if last == 1 {
		if args[0] == nil {
			return nullKey()
		}
		key, err := keyText(a.c, args[0], a.of[0])
		if err != nil {
			return err
		}
		a.keys = append(a.keys, key)
	}
	item, err := toJSONB(a.c, args[last], a.of[last])
	a.items = append(a.items, item)
	return err
}

// Keeps implements core.Collector.
func (a *treeAgg) Keeps([]types.Datum) int64 {
	return 3*memory.DatumBytes + memory.Value(a.items[len(a.items)-1])
}

func (a *treeAgg) Result() (types.Datum, error) {
	switch {
	case a.items == nil:
		return nil, nil
	case len(a.of) == 2:
		return jsonb.NewObject(slices.Clone(a.keys), slices.Clone(a.items)), nil
	}
	return jsonb.NewArray(slices.Clone(a.items)), nil
}
