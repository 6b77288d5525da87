package event

import (
	"cmp"
	"maps"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/pgcatalog"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// Change is what a command has done to the catalog. Its caller fills the fields; rows are made
// only when a trigger asks for them. It belongs to one goroutine.
type Change struct {
	Node          ast.Definition
	Session       *core.Context
	Path          catalog.Path
	Before, After []*catalog.Relation
	// Subject is the object of Named, the zero place if there is none.
	Subject pgcatalog.Place
	// Original are the objects that DROP has named, in its order. Normal are those that it has
	// reached by a normal dependency.
	Original, Normal []pgcatalog.Place

	before, after *state
	gone, made    []pgcatalog.Address
}

// state is the catalog at one moment. It implements catalog.Reader.
type state struct {
	session *core.Context
	byOID   map[uint32]*catalog.Relation
	byName  map[[2]string]*catalog.Relation
}

func stateOf(session *core.Context, all []*catalog.Relation) *state {
	s := &state{session, make(map[uint32]*catalog.Relation, len(all)), make(map[[2]string]*catalog.Relation, len(all))}
	for _, rel := range all {
		space, name := rel.Key()
		s.byOID[rel.OID], s.byName[[2]string{space, name}] = rel, rel
	}
	return s
}

func (s *state) RelationByName(space, name string) (*catalog.Relation, bool) {
	rel, ok := s.byName[[2]string{space, name}]
	return rel, ok
}

func (s *state) RelationByOID(oid uint32) (*catalog.Relation, bool) {
	rel, ok := s.byOID[oid]
	return rel, ok
}

func (*state) Database() *catalog.Entry { return nil }

func (s *state) Relations() []*catalog.Relation { return slices.Collect(maps.Values(s.byOID)) }

func (s *state) addresses(oid uint32) []pgcatalog.Address {
	rel, ok := s.byOID[oid]
	if !ok {
		return nil
	}
	classes := s.session.Classes(s)
	classes.Path = catalog.Path{catalog.SchemaCatalog}
	return (&pgcatalog.Source{Session: s.session, Classes: classes}).Addresses(rel)
}

// table returns an empty table if there is none with the OID.
func (s *state) table(oid uint32) *catalog.Table {
	if rel, ok := s.byOID[oid]; ok && rel.Table != nil {
		return rel.Table
	}
	return &catalog.Table{}
}

// changed lists the objects of the descriptors that other lacks or has in another version, and of
// those that show parts of others.
func (s *state) changed(other *state) (out []pgcatalog.Address) {
	for _, oid := range slices.Sorted(maps.Keys(s.byOID)) {
		rel := s.byOID[oid]
		if other.byOID[oid] != rel || rel.Table != nil && rel.Table.IsPart() || rel.Entry != nil && rel.Entry.Class == catalog.ClassPublication {
			out = append(out, s.addresses(oid)...)
		}
	}
	return out
}

// compare finds the objects that have gone and come.
func (c *Change) compare() {
	if c.before != nil {
		return
	}
	c.before, c.after = stateOf(c.Session, c.Before), stateOf(c.Session, c.After)
	was, is := c.before.changed(c.after), c.after.changed(c.before)
	renumbered := c.alters(ast.AttachPartition, ast.DetachPartition)
	c.gone, c.made = without(was, is, renumbered), without(is, was, renumbered)
}

// without returns the objects of all that others lacks. An object that the catalogs number by its
// position is known by its place too, and with byPlace every object is.
func without(all, others []pgcatalog.Address, byPlace bool) []pgcatalog.Address {
	const derived = 1 << 31
	positional := func(a pgcatalog.Address) bool {
		return a.OID >= derived && a.Type != "default value" || a.Type == "composite type column"
	}
	ids, places := map[pgcatalog.ObjectID]bool{}, map[pgcatalog.Place]bool{}
	count := map[uint32]int{}
	for _, a := range others {
		ids[a.ObjectID], places[a.Place] = true, true
		count[a.Of]++
	}
	for _, a := range all {
		count[a.Of]--
	}
	return slices.DeleteFunc(slices.Clone(all), func(a pgcatalog.Address) bool {
		if byPlace || positional(a) {
			return places[a.Place] || count[a.Of] == 0 && ids[a.ObjectID] // it was renamed
		}
		return ids[a.ObjectID]
	})
}

// alters reports whether the command is ALTER TABLE with one of some actions.
func (c *Change) alters(actions ...ast.AlterAction) bool {
	n, ok := c.Node.(*ast.AlterTable)
	return ok && slices.ContainsFunc(n.Commands, func(a ast.AlterCommand) bool { return slices.Contains(actions, a.Action) })
}

// textOr returns NULL for an empty text.
func textOr(s string) types.Datum {
	if s == "" {
		return nil
	}
	return s
}

func texts(list []string) types.Datum {
	var items []types.Datum
	for _, s := range list {
		items = append(items, s)
	}
	return types.NewArray(types.Text, items)
}

func byOID(a, b pgcatalog.Address) int { return cmp.Compare(a.OID, b.OID) }
