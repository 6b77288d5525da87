package systems

import (
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/pgcatalog"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// definitions are the functions that write what made an object.
func definitions() map[string]core.Code {
	constraint := defined((*pgcatalog.Source).ConstraintDefinition)
	trigger := defined((*pgcatalog.Source).TriggerDefinition)
	view := defined(viewDefinition)
	return map[string]core.Code{
		"pg_get_expr": over(expression), "pg_get_expr_ext": over(expression),
		"pg_get_constraintdef": constraint, "pg_get_constraintdef_ext": constraint,
		"pg_get_triggerdef": trigger, "pg_get_triggerdef_ext": trigger,
		"pg_get_indexdef": defined((*pgcatalog.Source).IndexDefinition), "pg_get_indexdef_ext": over(indexDefinition),
		"pg_get_viewdef": view, "pg_get_viewdef_ext": view, "pg_get_viewdef_wrap": view,
		"pg_get_viewdef_name": view, "pg_get_viewdef_name_ext": view,
		"pg_get_ruledef": defined(ruleDefinition), "pg_get_ruledef_ext": defined(ruleDefinition),
		"pg_get_partkeydef": over(partitionKey), "pg_get_partition_constraintdef": defined((*pgcatalog.Source).PartitionConstraint),
		"pg_get_statisticsobjdef":         defined((*pgcatalog.Source).StatisticsDefinition),
		"pg_get_statisticsobjdef_columns": defined((*pgcatalog.Source).StatisticsKeys),
		"pg_get_replica_identity_index":   always(nil),
		"pg_trigger_depth":                over(func(s *pgcatalog.Source, _ []types.Datum) (types.Datum, error) { return s.Session.TriggerDepth, nil }),
	}
}

// defined is code for a function of an OID or a name, and perhaps whether the text should
// be short.
func defined(f func(s *pgcatalog.Source, oid uint32, pretty bool) (string, error)) core.Code {
	return over(func(s *pgcatalog.Source, args []types.Datum) (types.Datum, error) {
		pretty := false
		if len(args) == 2 {
			flag, ok := args[1].(bool)
			pretty = flag || !ok // a width for wrapping means the short form
		}
		oid, ok := args[0].(uint32)
		if !ok {
			class, err := s.ClassNamed(args[0].(string))
			if err != nil {
				return nil, err
			}
			oid = class.OID
		}
		text, err := f(s, oid, pretty)
		return textOr(text), err
	})
}

func expression(s *pgcatalog.Source, args []types.Datum) (types.Datum, error) {
	pretty := len(args) == 3 && args[2].(bool)
	text, err := s.Written(args[0].(string), args[1].(uint32), pretty)
	return textOr(text), err
}

func indexDefinition(s *pgcatalog.Source, args []types.Datum) (types.Datum, error) {
	oid, column, pretty := args[0].(uint32), int(args[1].(int32)), args[2].(bool)
	if column == 0 {
		text, err := s.IndexDefinition(oid, pretty)
		return textOr(text), err
	}
	r, ok := s.Reader.RelationByOID(oid)
	if !ok || r.Kind != catalog.KindIndex {
		return nil, nil
	}
	on, ok := s.Reader.RelationByOID(r.IndexOf)
	if !ok {
		return nil, nil
	}
	ix := on.Table.Index(oid)
	if column < 0 || column > len(ix.Columns)+len(ix.Include) {
		return "", nil
	}
	text, err := s.IndexKey(on.Table, ix, column-1, pretty)
	return text, err
}

func viewDefinition(s *pgcatalog.Source, oid uint32, pretty bool) (string, error) {
	if s.Session.Definition == nil {
		return "", sqlerr.Unsupported("the definition of a view here")
	}
	return s.Session.Definition(oid, pretty)
}

func ruleDefinition(s *pgcatalog.Source, oid uint32, pretty bool) (string, error) {
	rel, ok := s.Reader.RelationByOID(oid)
	if !ok || rel.Table == nil || rel.Table.View == nil {
		return "", nil
	}
	text, err := viewDefinition(s, oid, pretty)
	return "CREATE RULE \"_RETURN\" AS\n    ON SELECT TO " + s.ClassOf(oid).Name + " DO INSTEAD " + text, err
}

func partitionKey(s *pgcatalog.Source, args []types.Datum) (types.Datum, error) {
	rel, ok := s.Reader.RelationByOID(args[0].(uint32))
	if !ok || rel.Kind != catalog.KindPartitioned {
		return nil, nil
	}
	p := rel.Table.Partition
	return strings.ToUpper(p.Strategy) + " (" + catalog.Unbound(strings.Join(p.Keys, ", ")) + ")", nil
}
