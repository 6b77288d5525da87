package routine

import (
	"slices"
	"strings"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/dml"
	"github.com/anywriter/anywriter/simnode/internal/value/textsearch"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// builtinTrigger returns the row to store, nil to leave it alone.
type builtinTrigger func(r catalog.Reader, e *dml.TriggerEvent) (types.Row, error)

// builtinTriggers are those of the PostgreSQL manual, "Trigger Functions".
var builtinTriggers = map[string]builtinTrigger{
	"suppress_redundant_updates_trigger": suppressRedundant,
	"tsvector_update_trigger":            updateVector,
}

// IsBuiltinTrigger reports whether a trigger can call PostgreSQL's function of that name.
func IsBuiltinTrigger(name string) bool { return builtinTriggers[name] != nil }

func fireBuiltin(code builtinTrigger, r catalog.Reader, e *dml.TriggerEvent) (types.Row, bool, error) {
	if e.Trigger.Timing != "BEFORE" || e.New == nil {
		return nil, false, sqlerr.New("39P01", "%s: must be called before a row is stored", e.Trigger.Function)
	}
	row, err := code(r, e)
	return row, true, err
}

func suppressRedundant(_ catalog.Reader, e *dml.TriggerEvent) (types.Row, error) {
	if e.Old == nil {
		return nil, sqlerr.New("39P01", "%s: must be called on update", e.Trigger.Function)
	}
	for i, c := range e.Table.Columns {
		// Texts differ where equal values are stored differently, as 1.0 and 1.00 are.
		if old, next := e.Old[i], e.New[i]; (old == nil) != (next == nil) || old != nil && types.FormatText(c.Type, old, time.UTC) != types.FormatText(c.Type, next, time.UTC) {
			return e.New, nil
		}
	}
	return nil, nil
}

func updateVector(r catalog.Reader, e *dml.TriggerEvent) (types.Row, error) {
	args := e.Trigger.Args
	if len(args) < 3 {
		return nil, sqlerr.New("XX000", "tsvector_update_trigger: arguments must be tsvector_field, ts_config, text_field1, ...)")
	}
	to, ok := e.Table.Column(args[0])
	if !ok {
		return nil, sqlerr.New("42703", "tsvector column \"%s\" does not exist", args[0])
	}
	if e.Table.Columns[to].Type != textsearch.VectorOID {
		return nil, sqlerr.New("42804", "column \"%s\" is not of tsvector type", args[0])
	}
	if !strings.Contains(args[1], ".") {
		return nil, sqlerr.New("22023", "text search configuration name \"%s\" must be schema-qualified", args[1])
	}
	oid, err := catalog.Classes{Reader: r}.ObjectNamed(types.RegconfigOID, args[1])
	if err != nil {
		return nil, err
	}
	config, err := catalog.SearchConfig(r, oid)
	if err != nil {
		return nil, err
	}
	var texts []string
	for _, name := range args[2:] {
		i, ok := e.Table.Column(name)
		if !ok {
			return nil, sqlerr.New("42703", "column \"%s\" does not exist", name)
		}
		if text, ok := e.New[i].(string); ok {
			texts = append(texts, text)
		} else if e.New[i] != nil {
			return nil, sqlerr.New("42804", "column \"%s\" is not of a character type", name)
		}
	}
	vector, err := config.Vector(strings.Join(texts, " "))
	if err != nil {
		return nil, err
	}
	row := slices.Clone(e.New)
	row[to] = vector
	return row, nil
}
