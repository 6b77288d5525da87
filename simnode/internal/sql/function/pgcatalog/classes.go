package pgcatalog

import (
	"cmp"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// Access methods.
const (
	heapMethod  uint32 = 2
	btreeMethod uint32 = 403
)

func (s *Source) classes(to *rows) error {
	for _, r := range s.relations(catalog.KindTable, catalog.KindView, catalog.KindMaterialized, catalog.KindPartitioned,
		catalog.KindIndex, catalog.KindSequence, catalog.KindType) {
		class := []any{"oid", r.OID, "relname", r.Name, "relnamespace", s.schema(r.Schema), "relispopulated", true, "relreplident", "n"}
		switch r.Kind {
		case catalog.KindIndex:
			t, ix := s.indexOf(r)
			if ix == nil {
				continue
			}
			kind := "i"
			if t.Kind() == catalog.KindPartitioned {
				kind = "I"
			}
			class = append(class, "relowner", s.owner(t.Owner), "relkind", kind, "relam", method(ix), "relfilenode", r.OID,
				"relnatts", int16(len(ix.Columns)+len(ix.Include)), "relpersistence", persistence(t), "relispartition", ix.Parent != 0, "relhassubclass", kind == "I" && s.isParent(t), "reloptions", texts(ix.With))
			if kind == "i" && ix.Where == "" {
				class = append(class, "reltuples", float32(max(catalog.CountedRows(s.Reader, t).Rows, 0)))
			}
		case catalog.KindSequence:
			class = append(class, "relowner", s.owner(r.Sequence.Owner), "relkind", "S", "relacl", s.acl(r.Sequence.ACL, r.Sequence.Owner), "relnatts", int16(3),
				"relfilenode", r.OID, "relpersistence", persistence(&catalog.Table{Schema: r.Schema, Unlogged: r.Sequence.Unlogged}), "relpages", int32(1), "reltuples", float32(1))
		case catalog.KindType:
			if r.Type.Kind != 'c' || r.Type.Table != 0 {
				continue
			}
			class = append(class, "relowner", s.owner(r.Type.Owner), "relkind", "c", "relnatts", int16(len(r.Type.Fields)),
				"reltype", r.OID, "relpersistence", "p", "reltuples", float32(-1))
		default:
			class = append(class, s.tableClass(s.shown(r.Table), s.isParent(r.Table))...)
		}
		to.add(class...)
	}
	return nil
}

// isParent reports whether a table has an heir or a partition.
func (s *Source) isParent(t *catalog.Table) bool {
	children := t.Children
	if t.Partition != nil {
		children = t.Partition.Parts
	}
	return slices.ContainsFunc(children, func(oid uint32) bool {
		child, ok := s.Reader.RelationByOID(oid)
		return ok && slices.Contains(child.Table.Parents, t.OID)
	})
}

func persistence(t *catalog.Table) string {
	switch {
	case catalog.IsTemporary(t.Schema):
		return "t"
	case t.Unlogged:
		return "u"
	}
	return "p"
}

func (s *Source) tableClass(t *catalog.Table, isParent bool) []any {
	kind := t.Kind()
	out := []any{
		"relowner", s.owner(t.Owner), "relkind", string(rune(kind)), "reltype", rowType(t), "relpersistence", persistence(t),
		"relnatts", lastNumber(t), "relchecks", int16(len(t.Checks)), "relhasindex", len(t.Indexes) > 0, "reltuples", float32(catalog.CountedRows(s.Reader, t).Rows),
		"relhassubclass", isParent, "relhastriggers", len(t.Triggers)+len(t.ForeignKeys) > 0 || s.referenced(t),
		"relhasrules", t.View != nil, "relrowsecurity", t.RowSecurity, "relforcerowsecurity", t.ForceSecurity,
		"relacl", s.acl(t.ACL, t.Owner), "reloptions", texts(t.With),
	}
	if t.View != nil {
		out = append(out, "relispopulated", !t.View.Materialized || t.View.Populated)
	}
	if kind == catalog.KindTable || kind == catalog.KindMaterialized {
		out = append(out, "relam", heapMethod, "relfilenode", t.Place())
	}
	if kind != catalog.KindView {
		out = append(out, "relreplident", letter(cmp.Or(t.Replica, 'd')))
	}
	if t.Partition != nil && t.Partition.Bound != "" {
		out = append(out, "relispartition", true, "relpartbound", t.Partition.Bound)
	}
	return out
}

// rowType gives the type of a table's rows. One that nothing has needed yet has the OID
// of the table, which no other type has.
func rowType(t *catalog.Table) uint32 {
	if t.RowType != 0 {
		return t.RowType
	}
	return t.OID
}

func numbersOf(t *catalog.Table, columns []int) []int16 {
	out := make([]int16, len(columns))
	for i, c := range columns {
		if c >= 0 {
			out[i] = t.Number(c)
		}
	}
	return out
}

func lastNumber(t *catalog.Table) int16 {
	last := t.LastNumber
	for i := range t.Columns {
		last = max(last, t.Number(i))
	}
	return last
}

func (s *Source) attributes(to *rows) error {
	for _, r := range s.relations(catalog.KindTable, catalog.KindView, catalog.KindMaterialized, catalog.KindPartitioned,
		catalog.KindIndex, catalog.KindSequence, catalog.KindType) {
		switch r.Kind {
		case catalog.KindIndex:
			t, ix := s.indexOf(r)
			if ix == nil {
				continue
			}
			for i, c := range s.indexColumns(t, ix) {
				s.attribute(to, r.OID, int16(i+1), s.asStored(ix, i, c))
			}
		case catalog.KindSequence:
			s.systemColumns(to, r.OID)
			for i, c := range sequenceColumns {
				s.attribute(to, r.OID, int16(i+1), c)
			}
		case catalog.KindType:
			for i, f := range r.Type.Fields {
				s.attribute(to, r.OID, int16(i+1), catalog.Column{Name: f.Name, Type: f.Type, TypMod: f.TypMod})
			}
		default:
			s.tableColumns(to, r.Table)
		}
	}
	return nil
}

var sequenceColumns = []catalog.Column{
	{Name: "last_value", Type: types.Int8, TypMod: types.NoTypmod, NotNull: true},
	{Name: "log_cnt", Type: types.Int8, TypMod: types.NoTypmod, NotNull: true},
	{Name: "is_called", Type: types.Bool, TypMod: types.NoTypmod, NotNull: true},
}

// missingValue is pg_attribute.attmissingval. It is NULL if the text is no value any more, as for a renamed label.
func (s *Source) missingValue(t *catalog.Table, column int) types.Datum {
	if !t.ColumnHasMissing(s.Reader, column) {
		return nil
	}
	c := &t.Columns[column]
	values := types.Env{Classes: s.Classes, Types: catalog.NewUserTypes(s.Reader, nil), Version: s.version()}
	base := values.BaseType(c.Type)
	value, err := types.ParseTextIn(base, types.NoTypmod, c.MissingValue, values)
	if err != nil {
		return nil
	}
	return types.NewArray(base, []types.Datum{value})
}

func (s *Source) tableColumns(to *rows, t *catalog.Table) {
	if t.View == nil || t.View.Materialized {
		s.systemColumns(to, t.OID)
	}
	next := int16(1)
	for i, c := range t.Columns {
		number := t.Number(i)
		for ; next < number; next++ {
			s.dropped(to, t.OID, next)
		}
		next = number + 1
		inherited := int32(t.Inherits(s.Reader, (*catalog.Table).HasColumn, c.Name))
		if len(c.ACL) == 0 {
			c.ACL = nil
		}
		s.attribute(to, t.OID, number, c, "attinhcount", inherited, "attislocal", !c.Inherited && !t.IsPart(), "attacl", s.acl(c.ACL, t.Owner),
			"atthasdef", hasDefault(&t.Columns[i]), "attidentity", letter(c.Identity), "attgenerated", generated(c),
			"atthasmissing", t.ColumnHasMissing(s.Reader, i), "attmissingval", s.missingValue(t, i))
	}
	for ; next <= t.LastNumber; next++ {
		s.dropped(to, t.OID, next)
	}
}

func generated(c catalog.Column) string {
	switch {
	case c.Virtual:
		return "v"
	case c.Generated != "":
		return "s"
	}
	return ""
}

// hasDefault reports whether a column has a row in pg_attrdef.
func hasDefault(c *catalog.Column) bool {
	return c.Default != "" || c.Generated != "" || c.Serial != 0 && c.Identity == 0
}

// systemColumns are those that every stored relation has.
func (s *Source) systemColumns(to *rows, oid uint32) {
	for i, c := range []catalog.Column{
		{Name: "tableoid", Type: types.OidOID},
		{Name: "cmax", Type: types.CID},
		{Name: "xmax", Type: types.XID},
		{Name: "cmin", Type: types.CID},
		{Name: "xmin", Type: types.XID},
		{Name: "ctid", Type: types.TID},
	} {
		c.TypMod, c.NotNull = types.NoTypmod, true
		s.attribute(to, oid, int16(i-6), c, "attstattarget", s.statisticsTarget(0, true))
	}
}

func (s *Source) dropped(to *rows, oid uint32, number int16) {
	to.add("attrelid", oid, "attnum", number, "attname", "........pg.dropped."+itoa(number)+"........", "attisdropped", true,
		"attcacheoff", int32(-1), "atttypmod", int32(-1), "attislocal", true, "attalign", "i", "attstorage", "p")
}

func (s *Source) attribute(to *rows, relation uint32, number int16, c catalog.Column, more ...any) {
	layout := s.layout(c.Type)
	dims := int32(0)
	if layout.isArray {
		if r, ok := s.Reader.RelationByOID(c.Type); !ok || r.Kind != catalog.KindType { // not a domain
			dims = 1 + c.ExtraDims
		}
	}
	target := s.statisticsTarget(-1, true)
	if c.Statistics != nil {
		target = s.statisticsTarget(*c.Statistics, *c.Statistics < 0)
	}
	to.add(append([]any{
		"attrelid", relation, "attname", c.Name, "atttypid", c.Type, "attnum", number, "atttypmod", c.TypMod, "attnotnull", c.NotNull,
		"attlen", layout.length, "attbyval", layout.byValue, "attalign", letter(layout.align), "attstorage", letter(cmp.Or(c.Storage, layout.storage)),
		"attcollation", collation(c, layout), "attndims", dims, "attcacheoff", int32(-1), "attstattarget", target, "attislocal", true,
	}, more...)...)
}

// statisticsTarget returns a target as the catalogs have it. From version 17 on it is a smallint, and
// NULL stands for the default.
func (s *Source) statisticsTarget(target int32, isDefault bool) types.Datum {
	switch {
	case s.version() < pgdata.V17:
		return target
	case isDefault:
		return nil
	}
	return int16(target)
}

func collation(c catalog.Column, l layout) uint32 {
	if c.Collation != "" {
		return catalog.CollationOID(c.Collation)
	}
	return l.collation
}

func (s *Source) defaults(to *rows) error {
	for _, t := range s.tables() {
		for i := range t.Columns {
			if c := &t.Columns[i]; hasDefault(c) {
				to.add("oid", defaultOID(t, i), "adrelid", t.OID, "adnum", t.Number(i), "adbin", KeepDefault(t.Number(i), defaultSQL(c, catalog.BoundClass)))
			}
		}
	}
	return nil
}

// defaultOID makes an OID for what has none of its own: unique within pg_attrdef.
func defaultOID(t *catalog.Table, column int) uint32 { return derived(t.OID, int(t.Number(column))) }

// derived gives part n of an object an OID far above those that are drawn.
func derived(oid uint32, n int) uint32 { return 1<<31 | (oid*1600+uint32(n))&(1<<31-1) }

// DefaultOf gives the SQL of a column's default, "" for none.
func (s *Source) DefaultOf(c *catalog.Column) string {
	return defaultSQL(c, func(sequence uint32) string {
		return "'" + strings.ReplaceAll(s.ClassOf(sequence).Name, "'", "''") + "'"
	})
}

// defaultSQL is DefaultOf with a function that writes the literal for the sequence of a serial column.
func defaultSQL(c *catalog.Column, literal func(sequence uint32) string) string {
	switch {
	case c.Generated != "":
		return c.Generated
	case c.Default != "" || c.Serial == 0 || c.Identity != 0:
		return c.Default
	}
	return "nextval(" + literal(c.Serial) + "::regclass)"
}

func (s *Source) inherits(to *rows) error {
	for _, t := range s.tables() {
		for _, ix := range t.Indexes {
			if ix.Parent != 0 {
				to.add("inhrelid", ix.OID, "inhparent", ix.Parent, "inhseqno", int32(1))
			}
		}
		for i, p := range t.Parents {
			to.add("inhrelid", t.OID, "inhparent", p, "inhseqno", int32(i+1))
		}
	}
	return nil
}

func (s *Source) partitioned(to *rows) error {
	tables := s.tables()
	for _, t := range tables {
		if t.Kind() != catalog.KindPartitioned {
			continue
		}
		cells := []any{"partrelid", t.OID, "partstrat", t.Partition.Strategy[:1], "partnatts", int16(len(t.Partition.Keys))}
		var attributes []int16
		var classes, collations []uint32
		var exprs []string
		for _, k := range t.Partition.Keys {
			i := slices.IndexFunc(t.Columns, func(c catalog.Column) bool { return c.Name == k || catalog.QuoteIdentifier(c.Name) == k })
			if i < 0 {
				attributes, classes, collations, exprs = append(attributes, 0), append(classes, 0), append(collations, 0), append(exprs, k)
				continue
			}
			l := s.layout(t.Columns[i].Type)
			attributes = append(attributes, t.Number(i))
			classes, collations = append(classes, classFor(btreeMethod, t.Columns[i].Type, s)), append(collations, l.collation)
		}
		for _, child := range tables {
			if child.Partition != nil && child.Partition.Bound == "DEFAULT" && slices.Contains(child.Parents, t.OID) {
				cells = append(cells, "partdefid", child.OID)
			}
		}
		to.add(append(cells, "partattrs", types.NewVector(types.Int2, datums(attributes)), "partclass", types.NewVector(types.OidOID, datums(classes)),
			"partcollation", types.NewVector(types.OidOID, datums(collations)), "partexprs", keepExprs(exprs))...)
	}
	return nil
}
