package pgcatalog

import (
	"cmp"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

func (s *Source) constraints(to *rows) error {
	keepDomainChecks(to)
	for _, t := range s.tables() {
		common := []any{"connamespace", s.schema(t.Schema), "conrelid", t.OID, "conislocal", true, "convalidated", true, "connoinherit", true}
		for i := range t.Columns {
			if c := &t.Columns[i]; c.NotNullConstraint.OID != 0 {
				to.add(slices.Concat(common, notNullConstraint(c.NotNullConstraint),
					[]any{"conkey", numbers([]int16{t.Number(i)}), "coninhcount", int32(t.NotNullParents(s.Reader, c.Name))})...)
			}
		}
		for i := range t.Indexes {
			if ix := &t.Indexes[i]; ix.Constraint || ix.Primary {
				to.add(slices.Concat(common, keyConstraint(t, ix), partOf(s.parentConstraint(t, ix)))...)
			}
		}
		for i := range t.Checks {
			c := &t.Checks[i]
			parents := t.Inherits(s.Reader, func(p *catalog.Table, name string) bool { return s.shown(p).HasCheck(name) }, c.Name)
			to.add(append(slices.Clip(common), "oid", c.OID, "conname", c.Name, "contype", "c", "convalidated", !c.NotValid,
				"conislocal", !c.Inherited, "coninhcount", int32(parents),
				"connoinherit", c.NoInherit, "conkey", numbers(s.columnsOf(t, c.SQL)), "conbin", c.SQL,
				"confupdtype", " ", "confdeltype", " ", "confmatchtype", " ")...)
		}
		for _, g := range t.Triggers {
			if g.Constraint {
				to.add(append(slices.Clip(common), "oid", g.OID, "conname", g.Name, "contype", "t", "condeferrable", g.Deferrable,
					"condeferred", g.Deferred, "confupdtype", " ", "confdeltype", " ", "confmatchtype", " ")...)
			}
		}
		for i := range t.ForeignKeys {
			k := &t.ForeignKeys[i]
			to.add(slices.Concat(common, s.foreignKey(t, k), partOf(s.parentKey(t, k.Name)))...)
		}
	}
	for _, r := range s.relations(catalog.KindType) {
		if k := r.Type.NotNullConstraint; k.OID != 0 {
			to.add(append(notNullConstraint(k), "connamespace", s.schema(r.Schema), "contypid", r.OID)...)
		}
		for _, c := range r.Type.Checks {
			to.add("oid", c.OID, "conname", c.Name, "connamespace", s.schema(r.Schema), "contype", "c", "convalidated", !c.NotValid,
				"contypid", r.OID, "conislocal", true, "conbin", keepList(core.Kept{SQL: c.SQL, Value: r.Type.Base}),
				"confupdtype", " ", "confdeltype", " ", "confmatchtype", " ")
		}
	}
	return nil
}

func notNullConstraint(k catalog.NotNullConstraint) []any {
	return []any{
		"oid", k.OID, "conname", k.Name, "contype", "n", "convalidated", !k.NotValid, "conislocal", !k.Inherited, "connoinherit", k.NoInherit,
		"confupdtype", " ", "confdeltype", " ", "confmatchtype", " ",
	}
}

// keyConstraint describes PRIMARY KEY and UNIQUE. The constraint has the OID of its index,
// which is unique in each of the two catalogs.
func keyConstraint(t *catalog.Table, ix *catalog.Index) []any {
	kind := "u"
	switch {
	case ix.Primary:
		kind = "p"
	case ix.Operators != nil:
		kind = cmp.Or(string(ix.Temporal), "x")
	}
	out := []any{
		"oid", ix.OID, "conname", ix.Name, "contype", kind, "condeferrable", ix.Deferrable, "condeferred", ix.Deferred,
		"conindid", ix.OID, "conkey", numbers(numbersOf(t, ix.Columns)), "confupdtype", " ", "confdeltype", " ", "confmatchtype", " ",
	}
	if ix.Temporal != "" { // earlier versions lack the column
		out = append(out, "conperiod", true)
	}
	return out
}

// columnsOf gives the numbers of the columns that an expression reads.
func (s *Source) columnsOf(t *catalog.Table, sql string) []int16 {
	if s.Session == nil || s.Session.Describe == nil {
		return nil
	}
	e, err := s.Session.Describe(core.Kept{Table: t.OID, SQL: sql})
	if err != nil || len(e.Columns) == 0 {
		return nil
	}
	return numbersOf(t, e.Columns)
}

func (s *Source) foreignKey(t *catalog.Table, k *catalog.ForeignKey) []any {
	out := []any{
		"oid", k.OID, "conname", k.Name, "contype", "f", "condeferrable", k.Deferrable, "condeferred", k.Deferred, "convalidated", !k.NotValid,
		"conindid", k.Key, "confrelid", k.Table, "confupdtype", letter(byte(k.OnUpdate)), "confdeltype", letter(byte(k.OnDelete)),
		"confmatchtype", letter(k.Match), "conkey", numbers(numbersOf(t, k.Columns)),
	}
	if k.SetColumns != nil {
		out = append(out, "confdelsetcols", numbers(numbersOf(t, k.SetColumns)))
	}
	r, ok := s.Reader.RelationByOID(k.Table)
	if !ok || r.Table == nil {
		return out
	}
	key := r.Table.Index(k.Key)
	if key == nil {
		return out
	}
	columns := ReferencedColumns(k, key)
	var across, there, here []uint32
	for i, c := range k.Columns {
		mine, theirs := t.Columns[c].Type, r.Table.Columns[columns[i]].Type
		across, there, here = append(across, equality(theirs, mine)), append(there, equality(theirs, theirs)), append(here, equality(mine, mine))
	}
	return append(out, "confkey", numbers(numbersOf(r.Table, columns)), "conpfeqop", types.NewArray(types.OidOID, datums(across)),
		"conppeqop", types.NewArray(types.OidOID, datums(there)), "conffeqop", types.NewArray(types.OidOID, datums(here)))
}

// ReferencedColumns gives the columns that those of a foreign key lead to, in their order.
func ReferencedColumns(k *catalog.ForeignKey, key *catalog.Index) []int {
	if k.Places == nil {
		return key.Columns
	}
	out := make([]int, len(k.Places))
	for i, place := range k.Places {
		out[i] = key.Columns[place]
	}
	return out
}

// equality finds the operator that compares two types, 0 if there is none of their own.
func equality(left, right types.OID) uint32 {
	plain := func(t types.OID) types.OID {
		if t == types.Varchar {
			return types.Text
		}
		return t
	}
	for _, o := range pgdata.OperatorsNamed("=") {
		if o.Left == plain(left) && o.Right == plain(right) {
			return o.OID
		}
	}
	return 0
}

// The bits of pg_trigger.tgtype.
const (
	eachRow = 1 << iota
	before
	onInsert
	onDelete
	onUpdate
	onTruncate
	insteadOf
)

func triggerType(t *catalog.Trigger) int16 {
	out := 0
	if t.EachRow {
		out |= eachRow
	}
	switch t.Timing {
	case "BEFORE":
		out |= before
	case "INSTEAD OF":
		out |= insteadOf
	}
	for _, e := range t.Events {
		out |= map[string]int{"INSERT": onInsert, "DELETE": onDelete, "UPDATE": onUpdate, "TRUNCATE": onTruncate}[e]
	}
	return int16(out)
}

func (s *Source) triggers(to *rows) error {
	for _, t := range s.tables() {
		for i := range t.Triggers {
			g := &t.Triggers[i]
			function, err := s.ObjectNamed(types.RegprocOID, g.Function)
			if err != nil {
				function = 0
			}
			var args []byte
			for _, a := range g.Args {
				args = append(append(args, a...), 0)
			}
			if args == nil {
				args = []byte{}
			}
			constraint := uint32(0)
			if g.Constraint {
				constraint = g.OID
			}
			to.add("oid", g.OID, "tgrelid", t.OID, "tgname", g.Name, "tgfoid", function, "tgtype", triggerType(g), "tgenabled", enabled(g),
				"tgconstraint", constraint, "tgdeferrable", g.Deferrable, "tginitdeferred", g.Deferred, "tgnargs", int16(len(g.Args)),
				"tgattr", types.NewVector(types.Int2, datums(numbersOf(t, g.Columns))), "tgargs", args, "tgqual", textOr(g.When),
				"tgparentid", s.parentTrigger(t, g.Name), "tgoldtable", textOr(g.Old), "tgnewtable", textOr(g.New))
		}
	}
	return nil
}

func enabled(t *catalog.Trigger) string {
	if t.Enabled == 0 {
		return "O"
	}
	return letter(t.Enabled)
}
