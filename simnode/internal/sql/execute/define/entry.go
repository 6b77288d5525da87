package define

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
)

// storeEntry stores a new or a changed entry.
func (c *command) storeEntry(e *catalog.Entry) (err error) {
	if e.OID != 0 {
		return c.Tx.ReplaceRelation(c.Ctx, e.Relation())
	}
	if e.OID, err = c.NextOID(); err != nil {
		return err
	}
	return c.Tx.CreateRelation(c.Ctx, e.Relation())
}

func (c *command) findEntry(o *ast.Object) (*catalog.Relation, error) {
	if o.Kind == ast.ObjectOperator {
		return c.findOperator(o)
	}
	if o.Kind == ast.ObjectCast {
		e, what, err := c.findCast(o.Args)
		if err == nil && e.OID == 0 {
			err = sqlerr.New("42704", "%s does not exist", what)
		}
		if err != nil {
			return nil, err
		}
		return e.Relation(), nil
	}
	class, schemas := catalog.Class(o.Kind), []string{o.Schema}
	if o.Kind == ast.ObjectStatistics {
		class = catalog.ClassStatistics
	}
	if isBuiltinEntry(o) {
		return nil, sqlerr.Unsupported("a change of the built-in " + string(class) + " " + o.Name)
	}
	if o.Schema == "" && o.Kind != ast.ObjectPublication && o.Kind != ast.ObjectEventTrigger {
		schemas = c.Env.Path.Permanent(c.Tx)
	}
	for _, schema := range schemas {
		if e := catalog.FindEntry(c.Tx, class, schema, o.Name); e.OID != 0 {
			return e.Relation(), nil
		}
	}
	return nil, sqlerr.New("42704", "%s \"%s\" does not exist", class, o.Name)
}

func duplicateEntry(e *catalog.Entry) *sqlerr.Error {
	return sqlerr.New("42710", "%s \"%s\" already exists", e.Class, e.Name)
}

// entry lets an entry go with the objects that it is about.
func (g *graph) entry(rel *catalog.Relation) {
	on := rel.Entry.OIDs
	switch rel.Entry.Class {
	case catalog.ClassPublication, catalog.ClassOverloads:
		return
	case catalog.ClassEventTrigger:
		g.add(on[0], g.whole(rel), false)
		return
	case catalog.ClassConfiguration:
		for _, m := range rel.Entry.Mappings {
			g.add(m.Dictionary, g.whole(rel), false)
		}
	case catalog.ClassStatistics:
		g.bound(g.whole(rel), rel.Entry.Keys.SQL)
	}
	auto := !slices.Contains([]catalog.Class{catalog.ClassCast, catalog.ClassDictionary, catalog.ClassOperator}, rel.Entry.Class)
	for _, oid := range on {
		g.add(oid, g.whole(rel), auto)
	}
}

// createStatistics records extended statistics. The planner doesn't use them.
func (c *command) createStatistics(n *ast.CreateStatistics) error {
	t, err := c.FindTable(n.Table)
	if err != nil {
		return err
	}
	schema, err := c.CreationSchema(n.Name)
	if err != nil {
		return err
	}
	e := catalog.FindEntry(c.Tx, catalog.ClassStatistics, schema, n.Name.Name)
	switch {
	case e.OID != 0 && n.IfNotExists:
		c.Env.Tell(sqlerr.New("42710", "%s, skipping", duplicateEntry(e).Message))
		return nil
	case e.OID != 0:
		return duplicateEntry(e)
	case t.Kind() == catalog.KindView:
		return sqlerr.New("42809", "cannot define statistics for relation \"%s\"", t.Name)
	case slices.ContainsFunc(n.Keys, func(key string) bool { return c.ReadsVirtual(t, key) }):
		return sqlerr.New("0A000", "statistics creation on virtual generated columns is not supported")
	case len(slices.Compact(slices.Sorted(slices.Values(n.Keys)))) < len(n.Keys):
		return sqlerr.New("42701", "duplicate column name in statistics definition")
	case len(n.Keys) == 1 && t.HasColumn(strings.Trim(n.Keys[0], `"`)):
		return sqlerr.New("42P17", "extended statistics require at least 2 columns")
	}
	known := []string{"ndistinct", "dependencies", "mcv"}
	for _, kind := range n.Kinds {
		if !slices.Contains(known, kind) {
			return sqlerr.New("42601", "unrecognized statistics kind \"%s\"", kind)
		}
	}
	e.Options = slices.DeleteFunc(known, func(kind string) bool { return len(n.Keys) == 1 || n.Kinds != nil && !slices.Contains(n.Kinds, kind) })
	e.Owner, e.OIDs = c.Env.User, []uint32{t.OID}
	if e.Keys, err = c.queryOver(t, n.Keys...); err != nil {
		return sqlerr.Unplaced(err)
	}
	return c.storeEntry(e)
}

// alterStatistics records the target of extended statistics.
func (c *command) alterStatistics(n *ast.AlterStatistics) error {
	if n.Target < -1 {
		return sqlerr.New("22023", "statistics target %d is too low", n.Target)
	}
	rel, err := c.findEntry(&n.Object)
	if err != nil && n.IfExists {
		c.Env.Tell(sqlerr.New("00000", "statistics object \"%s\" does not exist, skipping", n.Object.Name))
		return nil
	}
	if err != nil {
		return err
	}
	e := *rel.Entry
	e.TargetPlusOne = n.Target + 1
	return c.storeEntry(&e)
}

// publishedTables returns the tables that a command names and their heirs, each once.
func (c *command) publishedTables(n *ast.Publication) (all []*catalog.Table, _ error) {
	for _, name := range n.Tables {
		t, err := c.FindTable(name)
		if err != nil {
			return nil, err
		}
		family := []*catalog.Table{t}
		if !slices.Contains(n.Only, name) {
			family = append(family, t.Heirs(c.Tx)...)
		}
		all = append(all, slices.DeleteFunc(family, func(t *catalog.Table) bool { return slices.Contains(all, t) })...)
	}
	return all, nil
}

// publication records a publication. As on a server whose wal_level isn't logical, nothing can
// subscribe to it.
func (c *command) publication(n *ast.Publication) error {
	e := catalog.FindEntry(c.Tx, catalog.ClassPublication, "", n.Name)
	switch {
	case n.Verb == "CREATE" && e.OID != 0:
		return duplicateEntry(e)
	case n.Verb == "CREATE":
		e.Owner, e.Options = c.Env.User, []string{"publish=insert, update, delete, truncate", "all=" + strconv.FormatBool(n.All)}
	case e.OID == 0:
		return sqlerr.New("42704", "publication \"%s\" does not exist", n.Name)
	case n.Tables != nil && slices.Contains(e.Options, "all=true"):
		return sqlerr.New("55000", "publication \"%s\" is defined as FOR ALL TABLES", n.Name).
			WithDetail("Tables cannot be added to or dropped from FOR ALL TABLES publications.")
	case n.Replace:
		e.OIDs = nil
	}
	for _, o := range n.Options {
		if o.Name != "publish" && o.Name != "publish_via_partition_root" {
			return sqlerr.New("42601", "unrecognized publication parameter: \"%s\"", o.Name).ForOption("PUBLICATION", o.Name)
		}
		for word := range strings.FieldsSeq(strings.ReplaceAll(strings.ToLower(o.Value), ",", " ")) {
			if o.Name == "publish" && !slices.Contains([]string{"insert", "update", "delete", "truncate"}, word) {
				return sqlerr.New("42601", "unrecognized value for publication option \"publish\": \"%s\"", word)
			}
		}
		e.Options = catalog.SetOption(e.Options, o.Name+"="+strings.ToLower(cmp.Or(o.Value, "true")))
	}
	tables, err := c.publishedTables(n)
	if err != nil {
		return err
	}
	for _, t := range tables {
		switch i := slices.Index(e.OIDs, t.OID); {
		case n.Drop && i < 0:
			return sqlerr.New("42704", "relation \"%s\" is not part of the publication", t.Name)
		case n.Drop:
			e.OIDs = slices.Delete(e.OIDs, i, i+1)
		case i >= 0:
			return sqlerr.New("42710", "relation \"%s\" is already member of publication \"%s\"", t.Name, n.Name)
		case t.View != nil || t.Unlogged || catalog.IsTemporary(t.Schema):
			return sqlerr.New("22023", "cannot add relation \"%s\" to publication", t.Name)
		default:
			e.OIDs = append(e.OIDs, t.OID)
		}
	}
	if e.OID == 0 {
		c.Env.Warn(sqlerr.New("55000", "wal_level is insufficient to publish logical changes").WithHint("Set wal_level to \"logical\" before creating subscriptions."))
	}
	return c.storeEntry(e)
}
