package systems

import (
	"errors"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/pgcatalog"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// names are functions between names and OIDs.
func names() map[string]core.Code {
	out := map[string]core.Code{
		"format_type": over(formatType), "pg_typeof": {Bind: typeOf}, "obj_description": over(description),
		"col_description": over(columnDescription), "shobj_description": over(sharedDescription), "pg_describe_object": over(describe),
		"current_schemas": over(currentSchemas), "pg_get_serial_sequence": over(serialSequence),
	}
	for name, of := range map[string]types.OID{
		"to_regtype": types.RegtypeOID, "to_regproc": types.RegprocOID, "to_regprocedure": types.RegprocedureOID,
		"to_regnamespace": types.RegnamespaceOID, "to_regrole": types.RegroleOID, "to_regoper": types.RegoperOID,
		"to_regoperator": types.RegoperatorOID, "to_regcollation": types.RegcollationOID,
	} {
		out[name] = over(func(s *pgcatalog.Source, args []types.Datum) (types.Datum, error) {
			return maybe(s, of, args[0].(string))
		})
	}
	return out
}

// maybe finds an object by its name, NULL for one that doesn't exist. What is no name is
// an error still.
func maybe(s *pgcatalog.Source, of types.OID, name string) (types.Datum, error) {
	oid, err := s.ObjectNamed(of, name)
	if e, ok := errors.AsType[*sqlerr.Error](err); ok {
		switch e.Code {
		case "42704", "42883", "42725", "3F000":
			return nil, nil
		}
	}
	if err != nil {
		return nil, err
	}
	return types.Object{Of: of, OID: oid, Name: s.ObjectName(of, oid)}, nil
}

func formatType(s *pgcatalog.Source, args []types.Datum) (types.Datum, error) {
	if args[0] == nil {
		return nil, nil
	}
	typmod, given := args[1].(int32)
	oid := args[0].(uint32)
	switch {
	case oid == 0:
		return "-", nil
	case !given:
		typmod = types.NoTypmod
	case typmod < 0 && oid == types.Bpchar:
		return "bpchar", nil // character alone would mean character(1)
	case typmod < 0 && oid == types.Bit:
		return `"bit"`, nil // bit alone would mean bit(1)
	}
	return s.TypeName(oid, typmod), nil
}

// typeOf is pg_typeof, which knows the type before any value.
func typeOf(call core.Call) core.Code {
	return over(func(s *pgcatalog.Source, _ []types.Datum) (types.Datum, error) {
		oid := call.Args[0]
		return types.Object{Of: types.RegtypeOID, OID: oid, Name: s.ObjectName(types.RegtypeOID, oid)}, nil
	})
}

// comment finds a comment in pg_description.
func comment(s *pgcatalog.Source, oid, class uint32, part int32) (types.Datum, error) {
	rows, err := s.RowsOf("pg_description", oid)
	for _, r := range rows {
		if (class == 0 || r[1] == class) && r[2] == part {
			return r[3], nil
		}
	}
	return nil, err
}

func description(s *pgcatalog.Source, args []types.Datum) (types.Datum, error) {
	class := uint32(0)
	if len(args) == 2 {
		name, _ := args[1].(string)
		found, ok := catalog.Path{}.Lookup(s.Reader, catalog.SchemaCatalog, name)
		if !ok {
			return nil, nil
		}
		class = found.OID
	}
	return comment(s, args[0].(uint32), class, 0)
}

func columnDescription(s *pgcatalog.Source, args []types.Datum) (types.Datum, error) {
	const classes = 1259
	return comment(s, args[0].(uint32), classes, args[1].(int32))
}

func currentSchemas(s *pgcatalog.Source, args []types.Datum) (types.Datum, error) {
	var out []types.Datum
	for _, name := range s.Path.Existing(s.Reader, args[0].(bool)) {
		out = append(out, name)
	}
	return types.NewArray(types.Name, out), nil
}

func serialSequence(s *pgcatalog.Source, args []types.Datum) (types.Datum, error) {
	class, err := s.ClassNamed(args[0].(string))
	if err != nil {
		return nil, err
	}
	name := args[1].(string)
	for _, t := range catalog.Tables(s.Reader, []uint32{class.OID}) {
		if i, ok := t.Column(name); ok {
			return ownedSequence(s, t, i), nil
		}
	}
	attributes, err := s.RowsOf("pg_attribute", class.OID)
	if err != nil || slices.ContainsFunc(attributes, func(row types.Row) bool { return row[1] == name }) {
		return nil, err
	}
	return nil, sqlerr.New("42703", "column \"%s\" of relation \"%s\" does not exist", name, s.Cell("pg_class", class.OID, "relname"))
}

// ownedSequence names the sequence that a column owns, NULL for none.
func ownedSequence(s *pgcatalog.Source, t *catalog.Table, column int) types.Datum {
	for _, r := range catalog.Mentioning(s.Reader, t.OID) {
		if r.Kind == catalog.KindSequence && r.Sequence.OwnedByTable == t.OID && r.Sequence.OwnedByColumn == column {
			return s.Quote(r.Schema) + "." + s.Quote(r.Name)
		}
	}
	return nil
}

// describe is pg_describe_object for what messages name most.
func describe(s *pgcatalog.Source, args []types.Datum) (types.Datum, error) {
	class, oid, part := args[0].(uint32), args[1].(uint32), args[2].(int32)
	switch class {
	case 1259:
		rel, ok := s.Reader.RelationByOID(oid)
		if !ok {
			return nil, nil
		}
		what := s.Path.Describe(s.Reader, rel)
		if part > 0 && rel.Table != nil && int(part) <= len(rel.Table.Columns) {
			return "column " + rel.Table.Columns[part-1].Name + " of " + what, nil
		}
		return what, nil
	case 1247:
		return "type " + s.TypeName(oid, types.NoTypmod), nil
	case 1255:
		return "function " + s.ObjectName(types.RegprocedureOID, oid), nil
	case 2615:
		return "schema " + s.ObjectName(types.RegnamespaceOID, oid), nil
	}
	return describeRow(s, s.RelationName(class), oid)
}

// prefixes begin the names of the columns of the catalogs that extensions add to.
var prefixes = map[string]string{
	"pg_operator": "opr", "pg_opclass": "opc", "pg_opfamily": "opf", "pg_ts_dict": "dict", "pg_ts_template": "tmpl", "pg_language": "lan",
	"pg_am": "am",
}

// describeRow describes an object that has no descriptor.
func describeRow(s *pgcatalog.Source, table string, oid uint32) (types.Datum, error) {
	word, ok := map[string]string{
		"pg_operator": "operator ", "pg_opclass": "operator class ", "pg_opfamily": "operator family ", "pg_cast": "cast from ",
		"pg_ts_dict": "text search dictionary ", "pg_ts_template": "text search template ", "pg_language": "language ",
		"pg_am": "access method ",
	}[table]
	cell := func(column string) types.Datum { return s.Cell(table, oid, prefixes[table]+column) }
	switch {
	case !ok:
		return nil, sqlerr.Unsupported("pg_describe_object for objects of catalog " + table)
	case s.Cell(table, oid, "oid") == nil:
		return nil, nil
	case table == "pg_operator":
		return word + s.ObjectName(types.RegoperatorOID, oid), nil
	case table == "pg_cast":
		return word + s.TypeName(cell("castsource").(uint32), types.NoTypmod) + " to " + s.TypeName(cell("casttarget").(uint32), types.NoTypmod), nil
	case table != "pg_language" && table != "pg_am" && onPath(s, cell("namespace")) == false:
		word += s.ObjectName(types.RegnamespaceOID, cell("namespace").(uint32)) + "."
	}
	if word += cell("name").(string); table == "pg_opclass" || table == "pg_opfamily" {
		word += " for access method " + pgdata.Methods().ByOID[cell("method").(uint32)]
	}
	return word, nil
}

// onPath reports whether the search path has the schema of an OID; NULL for NULL.
func onPath(s *pgcatalog.Source, schema types.Datum) types.Datum {
	if schema == nil {
		return nil
	}
	name, _ := catalog.SchemaName(s.Reader, schema.(uint32))
	return slices.Contains(s.Path.Existing(s.Reader, true), name)
}

func sharedDescription(s *pgcatalog.Source, args []types.Datum) (types.Datum, error) {
	if args[1] != "pg_authid" && args[1] != "pg_database" {
		return nil, nil
	}
	return s.Cell("pg_shdescription", args[0].(uint32), "description"), nil
}

// visibilities tell whether the search path leads to something.
func visibilities() map[string]core.Code {
	out := map[string]core.Code{
		"pg_table_is_visible": over(tableIsVisible), "pg_type_is_visible": over(typeIsVisible), "pg_function_is_visible": over(functionIsVisible),
		"pg_my_temp_schema": over(myTemporarySchema), "pg_is_other_temp_schema": over(isOtherTemporarySchema),
	}
	for name, of := range map[string]string{
		"pg_operator_is_visible": "pg_operator", "pg_opclass_is_visible": "pg_opclass", "pg_opfamily_is_visible": "pg_opfamily",
		"pg_collation_is_visible": "pg_collation", "pg_conversion_is_visible": "pg_conversion", "pg_statistics_obj_is_visible": "",
		"pg_ts_config_is_visible": "pg_ts_config", "pg_ts_dict_is_visible": "pg_ts_dict", "pg_ts_parser_is_visible": "pg_ts_parser",
		"pg_ts_template_is_visible": "pg_ts_template",
	} {
		out[name] = over(func(s *pgcatalog.Source, args []types.Datum) (types.Datum, error) {
			if rel, ok := s.Reader.RelationByOID(args[0].(uint32)); ok && rel.Entry != nil {
				return slices.Contains(s.Path.Permanent(s.Reader), rel.Schema), nil
			}
			if oid := args[0].(uint32); pgdata.OfExtension(oid) && pgdata.Extends(of) {
				return onPath(s, s.Cell(of, oid, prefixes[of]+"namespace")), nil
			}
			if of != "" && s.Cell(of, args[0].(uint32), "oid") != nil {
				return true, nil
			}
			return nil, nil
		})
	}
	return out
}

func tableIsVisible(s *pgcatalog.Source, args []types.Datum) (types.Datum, error) {
	oid := args[0].(uint32)
	name := s.RelationName(oid)
	if name == "" { // a composite type, or an index of a catalog
		return onPath(s, s.Cell("pg_class", oid, "relnamespace")), nil
	}
	found, ok := s.Path.Lookup(s.Reader, "", name)
	return ok && found.OID == oid, nil
}

func typeIsVisible(s *pgcatalog.Source, args []types.Datum) (types.Datum, error) {
	oid := args[0].(uint32)
	if pgdata.Supported(oid) != "" {
		return onPath(s, s.Cell("pg_type", oid, "typnamespace")), nil
	}
	if t := pgdata.TypeByOID(oid); t != nil && !pgdata.OfExtension(oid) {
		return oid < pgdata.FirstInformationOID, nil
	}
	rel, ok := s.Reader.RelationByOID(oid)
	if !ok {
		return nil, nil
	}
	if rel.Table != nil {
		return s.Path.Shows(s.Reader, rel), nil
	}
	found, ok := catalog.FindType(s.Reader, s.Path, "", rel.Name)
	return ok && found == oid, nil
}

func functionIsVisible(s *pgcatalog.Source, args []types.Datum) (types.Datum, error) {
	oid := args[0].(uint32)
	if pgdata.ProcByOID(oid) != nil && oid >= pgdata.FirstInformationOID {
		return onPath(s, s.Cell("pg_proc", oid, "pronamespace")), nil
	}
	if p := pgdata.ProcByOID(oid); p != nil {
		return !s.HidesBuiltin(p), nil
	}
	f, ok := catalog.FunctionByOID(s.Reader, oid)
	if !ok {
		return nil, nil
	}
	return s.Shows(f), nil
}

func myTemporarySchema(s *pgcatalog.Source, _ []types.Datum) (types.Datum, error) {
	if own, ok := catalog.FindSchema(s.Reader, s.Path.Temporary()); ok {
		return own.OID, nil
	}
	return uint32(0), nil
}

func isOtherTemporarySchema(s *pgcatalog.Source, args []types.Datum) (types.Datum, error) {
	rel, ok := s.Reader.RelationByOID(args[0].(uint32))
	return ok && rel.Namespace != nil && catalog.IsTemporary(rel.Name) && rel.Name != s.Path.Temporary(), nil
}
