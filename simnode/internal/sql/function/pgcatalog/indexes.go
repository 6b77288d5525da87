package pgcatalog

import (
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

func itoa[T int | int16 | uint32](n T) string { return strconv.FormatInt(int64(n), 10) }

// indexOf finds the table of an index and its description there; nil if it is gone.
func (s *Source) indexOf(r *catalog.Relation) (*catalog.Table, *catalog.Index) {
	on, ok := s.Reader.RelationByOID(r.IndexOf)
	if !ok || on.Table == nil {
		return nil, nil
	}
	return on.Table, on.Table.Index(r.OID)
}

func method(ix *catalog.Index) uint32 {
	if ix.Method == "" {
		return btreeMethod
	}
	return pgdata.Methods().ByName[ix.Method]
}

// indexColumns describes the columns of an index, the included ones last.
func (s *Source) indexColumns(t *catalog.Table, ix *catalog.Index) []catalog.Column {
	var out []catalog.Column
	taken := map[string]bool{}
	exprs := ix.Exprs
	add := func(c catalog.Column) {
		name := c.Name
		for n := 1; taken[c.Name]; n++ {
			c.Name = name + itoa(n)
		}
		taken[c.Name] = true
		out = append(out, c)
	}
	for key, i := range ix.Columns {
		if i < 0 {
			c := s.expressionColumn(t, exprs[0])
			if target, ok := ix.Statistics[key]; ok {
				c.Statistics = &target
			}
			add(c)
			exprs = exprs[1:]
			continue
		}
		c := t.Columns[i]
		if c.Type == types.Name && method(ix) == btreeMethod {
			c.Type = types.CString // what a btree keeps of a name
		}
		add(catalog.Column{Name: c.Name, Type: c.Type, TypMod: c.TypMod, Collation: c.Collation, Storage: c.Storage})
	}
	for _, i := range ix.Include {
		c := t.Columns[i]
		add(catalog.Column{Name: c.Name, Type: c.Type, TypMod: c.TypMod, Collation: c.Collation})
	}
	return out
}

// expressionColumn describes the column of an index that an expression makes.
func (s *Source) expressionColumn(t *catalog.Table, sql string) catalog.Column {
	c := catalog.Column{Name: "expr", Type: types.Text, TypMod: types.NoTypmod}
	if s.Session == nil || s.Session.Describe == nil {
		return c
	}
	if e, err := s.Session.Describe(core.Kept{Table: t.OID, SQL: sql}); err == nil {
		c.Type, c.TypMod = e.Type, e.TypMod
		if e.Name != "" {
			c.Name = e.Name
		}
	}
	return c
}

// classKey names an operator class by what it is for.
type classKey struct{ method, input uint32 }

var defaultClasses = sync.OnceValue(func() map[classKey]uint32 {
	out := map[classKey]uint32{}
	for _, row := range pgdata.Rows("pg_opclass") {
		oid, _ := strconv.ParseUint(row[0], 10, 32)
		method, _ := strconv.ParseUint(row[1], 10, 32)
		input, _ := strconv.ParseUint(row[6], 10, 32)
		if row[7] == "t" {
			out[classKey{uint32(method), uint32(input)}] = uint32(oid)
		}
	}
	return out
})

// classFor gives the default operator class of a type, 0 if there is none.
func classFor(method uint32, of types.OID, s *Source) uint32 {
	env := types.Env{Types: catalog.NewUserTypes(s.Reader, nil)}
	of = env.BaseType(of)
	info := env.Info(of)
	inputs := []uint32{of}
	switch {
	case of == types.Varchar:
		inputs = append(inputs, types.Text)
	case of == types.CIDR:
		inputs = append(inputs, types.Inet)
	case info.Elem != 0:
		inputs = append(inputs, types.AnyArray)
	case info.Kind == 'e':
		inputs = append(inputs, types.AnyEnum)
	case info.Kind == 'r':
		inputs = append(inputs, types.AnyRange)
	case info.Kind == 'm':
		inputs = append(inputs, types.AnyMultirange)
	case info.Kind == 'c':
		inputs = append(inputs, types.RecordOID)
	}
	for _, input := range inputs {
		if oid, ok := defaultClasses()[classKey{method, input}]; ok {
			return oid
		}
	}
	return addedClass(method, func(c *pgdata.OpClass) bool { return c.Default && slices.Contains(inputs, c.Type) })
}

// classNamed finds an operator class by its name.
func classNamed(method uint32, name string) uint32 {
	name = name[strings.LastIndexByte(name, '.')+1:]
	for _, row := range pgdata.Rows("pg_opclass") {
		if row[1] == itoa(method) && row[2] == name {
			oid, _ := strconv.ParseUint(row[0], 10, 32)
			return uint32(oid)
		}
	}
	return addedClass(method, func(c *pgdata.OpClass) bool { return c.Name == name })
}

// addedClass finds an operator class of an extension, 0 if none fits.
func addedClass(method uint32, fits func(*pgdata.OpClass) bool) uint32 {
	for _, x := range pgdata.Extensions() {
		for _, c := range x.OpClasses {
			if fits(c) && pgdata.Methods().ByName[c.Method] == method {
				return c.OID
			}
		}
	}
	return 0
}

// keyTypes has pg_opclass.opckeytype by OID.
var keyTypes = sync.OnceValue(func() map[uint32]types.OID {
	all, out := pgdata.Rows("pg_opclass"), map[uint32]types.OID{}
	for _, x := range pgdata.Extensions() {
		all = append(all, pgdata.ExtensionRows(x.Name, "pg_opclass")...)
	}
	for _, row := range all {
		out[fixedValue(types.OidOID, row[0]).(uint32)] = fixedValue(types.OidOID, row[8]).(uint32)
	}
	return out
})

// asStored gives column i of an index the type in which its operator class keeps keys.
func (s *Source) asStored(ix *catalog.Index, i int, c catalog.Column) catalog.Column {
	if method(ix) == btreeMethod || i >= len(ix.Columns) {
		return c
	}
	class := classFor(method(ix), c.Type, s)
	if i < len(ix.Classes) && ix.Classes[i] != "" {
		class = classNamed(method(ix), ix.Classes[i])
	}
	key := keyTypes()[class]
	switch {
	case ix.Method == "hash":
		key = types.Int4
	case key == types.AnyElement:
		key = types.Env{Types: catalog.NewUserTypes(s.Reader, nil)}.Info(c.Type).Elem
	}
	if key != 0 && key != c.Type {
		c.Type, c.TypMod = key, types.NoTypmod
	}
	return c
}

// option gives what pg_index.indoption says of a key: 1 descending, 2 NULLs first.
func option(ix *catalog.Index, i int) int16 {
	if i >= len(ix.Options) {
		return 0
	}
	switch ix.Options[i] {
	case 'd':
		return 1
	case 'A':
		return 2
	case 'D':
		return 3
	}
	return 0
}

func (s *Source) indexes(to *rows) error {
	for _, r := range s.relations(catalog.KindIndex) {
		t, ix := s.indexOf(r)
		if ix == nil {
			continue
		}
		columns := s.indexColumns(t, ix)
		keys := numbersOf(t, ix.Columns)
		var collations, classes []uint32
		var options []int16
		for i := range ix.Columns {
			l := s.layout(columns[i].Type)
			class := classFor(method(ix), columnType(t, ix, i, columns), s)
			if i < len(ix.Classes) && ix.Classes[i] != "" {
				class = classNamed(method(ix), ix.Classes[i])
			}
			of := collation(columns[i], l)
			if stored := t.KeyCollation(ix, i); stored != "" {
				of = catalog.CollationOID(stored)
			}
			collations, classes, options = append(collations, of), append(classes, class), append(options, option(ix, i))
		}
		to.add("indexrelid", r.OID, "indrelid", t.OID, "indnatts", int16(len(columns)), "indnkeyatts", int16(len(ix.Columns)),
			"indisunique", ix.IsDeclaredUnique(), "indnullsnotdistinct", ix.NullsNotDistinct, "indisprimary", ix.IsDeclaredPrimary(), "indimmediate", !ix.Deferrable,
			"indisexclusion", ix.Operators != nil, "indisreplident", t.ReplicaIndex == r.OID, "indisclustered", t.ClusterOn == r.OID,
			"indisvalid", !ix.Invalid && t.IndexIsComplete(s.Reader, r.OID), "indisready", !ix.Unready, "indislive", true,
			"indkey", types.NewVector(types.Int2, datums(append(keys, numbersOf(t, ix.Include)...))),
			"indcollation", types.NewVector(types.OidOID, datums(collations)), "indclass", types.NewVector(types.OidOID, datums(classes)),
			"indoption", types.NewVector(types.Int2, datums(options)), "indexprs", keepExprs(ix.Exprs), "indpred", textOr(ix.Where))
	}
	return nil
}

// columnType gives the type that an index's key has in its table.
func columnType(t *catalog.Table, ix *catalog.Index, i int, columns []catalog.Column) types.OID {
	if c := ix.Columns[i]; c >= 0 {
		return t.Columns[c].Type
	}
	return columns[i].Type
}
