package systems

import (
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
		"pg_get_partkeydef": defined((*pgcatalog.Source).PartitionKey), "pg_get_partition_constraintdef": defined((*pgcatalog.Source).PartitionConstraint),
		"pg_get_statisticsobjdef":             defined((*pgcatalog.Source).StatisticsDefinition),
		"pg_get_statisticsobjdef_columns":     defined((*pgcatalog.Source).StatisticsKeys),
		"pg_get_replica_identity_index":       over(replicaIdentityIndex),
		"pg_get_statisticsobjdef_expressions": over(statisticsExpressions),
		"pg_get_publication_tables":           core.Listed(publicationTables),
		"pg_trigger_depth":                    over(func(s *pgcatalog.Source, _ []types.Datum) (types.Datum, error) { return s.Session.TriggerDepth, nil }),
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
	return s.Written(args[0].(string), args[1].(uint32), pretty)
}

func indexDefinition(s *pgcatalog.Source, args []types.Datum) (types.Datum, error) {
	oid, column, pretty := args[0].(uint32), int(args[1].(int32)), args[2].(bool)
	if column == 0 {
		text, err := s.IndexDefinition(oid, pretty)
		return textOr(text), err
	}
	return s.IndexColumn(oid, column-1, pretty)
}

func viewDefinition(s *pgcatalog.Source, oid uint32, pretty bool) (string, error) {
	if text := s.NativeViewDefinition(oid); text != "" {
		return text, nil
	}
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
	name := s.TableName(oid)
	if !pretty {
		name = s.Quote(rel.Schema) + "." + s.Quote(rel.Name)
	}
	return "CREATE RULE \"_RETURN\" AS\n    ON SELECT TO " + name + " DO INSTEAD " + text, err
}

func statisticsExpressions(s *pgcatalog.Source, args []types.Datum) (types.Datum, error) {
	return s.StatisticsExpressions(args[0].(uint32))
}

func replicaIdentityIndex(s *pgcatalog.Source, args []types.Datum) (types.Datum, error) {
	for _, t := range catalog.Tables(s.Reader, []uint32{args[0].(types.Regclass).OID}) {
		if ix := t.IdentityIndex(); ix != nil {
			return s.ClassOf(ix.OID), nil
		}
	}
	return nil, nil
}

func publicationTables(c *core.Context, args []types.Datum) (rows []types.Datum, _ error) {
	s, err := sourceOf(c)
	if err != nil {
		return nil, err
	}
	e := catalog.FindEntry(s.Reader, catalog.ClassPublication, "", args[0].(string))
	if e.OID == 0 {
		return nil, sqlerr.New("42704", "publication \"%s\" does not exist", args[0])
	}
	for _, t := range s.PublishedTables(e) {
		rows = append(rows, record(t.OID, nil, nil)) // publications have no column lists or row filters here
	}
	return rows, nil
}
