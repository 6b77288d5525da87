package schema

import (
	"cmp"
	"fmt"
	"slices"
)

// Kind is the kind of an Object, as messages name it.
type Kind string

// The kinds of objects.
const (
	Table       Kind = "table"
	Column      Kind = "column"
	Constraint  Kind = "constraint"
	UniqueIndex Kind = "unique index"
	Index       Kind = "index"
	Label       Kind = "enum label"
)

// Object is a table, or a part of a table or of an enum type. All names are quoted for SQL.
type Object struct {
	Kind Kind
	// Of is the table or the type, with its schema.
	Of string
	// Name is "" for a table. For a constraint or an index it is the definition, because the names may differ between
	// servers.
	Name string
	// Type is a column's type. Details has the rest of a column's definition, or a table's partition bounds and whether it
	// is unlogged.
	Type, Details string
}

// String names the object for a sentence, as in "the column id of public.orders".
func (o Object) String() string {
	if o.Kind == Table {
		return "the table " + o.Of
	}
	return fmt.Sprintf("the %s %s of %s", o.Kind, o.Name, o.Of)
}

func (o Object) definition() string { return cmp.Or(o.Type+o.Details, "plain") }

// Schema is the result of SQL.
type Schema []Object

// IsUserRelation is a condition on pg_class c and pg_namespace n. It leaves out temporary relations, and those of the
// system, of extensions and of this project.
const IsUserRelation = `n.nspname not in ('anywriter', 'information_schema') and n.nspname !~ '^(pg_|anywriter_verify_)' and c.relpersistence <> 't'
	and not exists (select from pg_catalog.pg_depend where classid = 'pg_catalog.pg_class'::pg_catalog.regclass and objid = c.oid and deptype = 'e')`

// SQL returns a Schema as JSON. An index that is still being built, or whose build has failed, doesn't count.
// A unique constraint shows as its index, and NOT NULL in its column.
const SQL = `with t as (select c.oid, pg_catalog.format('%I.%I', n.nspname, c.relname) as name, pg_catalog.pg_get_expr(c.relpartbound, c.oid) as bounds, c.relpersistence
		from pg_catalog.pg_class c join pg_catalog.pg_namespace n on n.oid = c.relnamespace where c.relkind in ('r', 'p') and ` + IsUserRelation + `),
	o (kind, "of", name, type, details) as (
	select 'table', name, '', '', pg_catalog.concat_ws(' ', case when relpersistence = 'u' then 'unlogged' end, bounds) from t
	union all select 'column', t.name, pg_catalog.quote_ident(attname), pg_catalog.format_type(atttypid, atttypmod), pg_catalog.concat(
		case when attnotnull then ' not null' end, case when attidentity <> '' then ' identity' end, case when attgenerated <> '' then ' generated' end,
		' default ' || pg_catalog.pg_get_expr(adbin, adrelid))
		from t join pg_catalog.pg_attribute on attrelid = t.oid and attnum > 0 and not attisdropped
		left join pg_catalog.pg_attrdef on adrelid = attrelid and adnum = attnum
	union select 'constraint', t.name, pg_catalog.pg_get_constraintdef(k.oid), '', ''
		from t join pg_catalog.pg_constraint k on conrelid = t.oid and contype in ('p', 'c', 'f', 'x')
	union select case when indisunique then 'unique index' else 'index' end, t.name, pg_catalog.substring(pg_catalog.pg_get_indexdef(indexrelid), ' USING (.*)'), '', ''
		from t join pg_catalog.pg_index on indrelid = t.oid and indisvalid
	union select 'enum label', pg_catalog.format('%I.%I', nspname, typname), pg_catalog.quote_literal(enumlabel), '', ''
		from pg_catalog.pg_enum join pg_catalog.pg_type y on y.oid = enumtypid join pg_catalog.pg_namespace n on n.oid = typnamespace)
	select coalesce(pg_catalog.json_agg(o), '[]') from o`

// Tables returns the names of the tables, in order.
func (s Schema) Tables() (names []string) {
	for _, o := range s {
		if o.Kind == Table {
			names = append(names, o.Of)
		}
	}
	slices.Sort(names)
	return names
}

// Difference is an object that only one of two servers has, or that they define differently.
type Difference struct {
	// Want is the object on the server that is the model, and Got on the other. One of them may be zero.
	Want, Got Object
}

// Object returns the object as one of the servers has it.
func (d Difference) Object() Object { return cmp.Or(d.Want, d.Got) }

// IsMissing reports whether only the model has the object.
func (d Difference) IsMissing() bool { return d.Got == Object{} }

// ChangesRows reports whether a row of one server may not fit into the table on the other.
func (d Difference) ChangesRows() bool { return d.Object().Kind == Column && d.Want.Type != d.Got.Type }

// Describe returns what a server has or lacks, without the server's name. model names the other server.
func (d Difference) Describe(model string) string {
	switch {
	case d.IsMissing():
		return fmt.Sprintf("lacks %s, which %s has", d.Want, model)
	case d.Want == Object{}:
		return fmt.Sprintf("has %s, which %s lacks", d.Got, model)
	default:
		return fmt.Sprintf("defines %s as %s, and %s as %s", d.Got, d.Got.definition(), model, d.Want.definition())
	}
}

// Compare returns how a schema differs from a model, in order. It leaves out the parts of a table that only one has.
func Compare(model, other Schema) (differences []Difference) {
	pairs := map[Object]Difference{}
	keyOf := func(o Object) Object { return Object{Kind: o.Kind, Of: o.Of, Name: o.Name} }
	for _, o := range model {
		pairs[keyOf(o)] = Difference{Want: o}
	}
	for _, o := range other {
		pairs[keyOf(o)] = Difference{Want: pairs[keyOf(o)].Want, Got: o}
	}
	for key, d := range pairs {
		table := pairs[Object{Kind: Table, Of: key.Of}]
		isPartOfUnsharedTable := key.Kind != Table && table.Want.Kind != table.Got.Kind
		if d.Want != d.Got && !isPartOfUnsharedTable {
			differences = append(differences, d)
		}
	}
	slices.SortFunc(differences, func(a, b Difference) int {
		x, y := a.Object(), b.Object()
		return cmp.Or(cmp.Compare(x.Of, y.Of), cmp.Compare(x.Kind, y.Kind), cmp.Compare(x.Name, y.Name))
	})
	return differences
}
