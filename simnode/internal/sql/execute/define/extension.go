package define

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/extensions"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/pgcatalog"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

func (c *command) createExtension(n *ast.CreateExtension) error {
	if _, taken := c.Tx.RelationByName(catalog.Space("", catalog.KindExtension), n.Name); taken || n.Name == "plpgsql" {
		if n.IfNotExists {
			c.Env.Tell(sqlerr.New("42710", "extension \"%s\" already exists, skipping", n.Name))
			return nil
		}
		return sqlerr.New("42710", "extension \"%s\" already exists", n.Name)
	}
	def := pgdata.ExtensionNamed(n.Name)
	if def == nil || def.DefaultVersion(catalog.ServerVersion(c.Tx)) == "" {
		return missingExtension("extension \"" + n.Name + "\"")
	}
	version, err := c.extensionVersion(def, n.Version)
	if err != nil {
		return err
	}
	x := &catalog.Extension{Name: n.Name, Version: version, Schema: n.Schema, Owner: c.Env.User, Comment: def.Description()}
	if x.Schema == "" {
		if x.Schema = c.Env.Path.Creation(c.Tx); x.Schema == "" {
			return sqlerr.New("3F000", "no schema has been selected to create in")
		}
	}
	if err := catalog.CheckSchema(c.Tx, x.Schema); err != nil {
		return err
	}
	if x.OID, err = c.NextOID(); err != nil {
		return err
	}
	if err := c.members(x, def); err != nil {
		return err
	}
	return c.Tx.CreateRelation(c.Ctx, x.Relation())
}

// missingExtension is the error for an extension, or a version of one, that the simulator lacks.
func missingExtension(what string) error {
	err := sqlerr.New("0A000", "the simulator does not have %s; %s", what, sqlerr.RealServerAdvice).ForMissing(what)
	err.IsOptional = true
	return err
}

// extensionVersion returns the version to record when a command asks for one, or for none with "".
func (c *command) extensionVersion(def *pgdata.Extension, wanted string) (string, error) {
	newest := def.DefaultVersion(catalog.ServerVersion(c.Tx))
	if wanted != "" && wanted != newest && wanted != def.Version && !def.Placeholder() {
		return "", missingExtension(fmt.Sprintf("version \"%s\" of extension \"%s\", only \"%s\"", wanted, def.Name, newest))
	}
	return cmp.Or(wanted, newest), nil
}

// updateExtension carries out ALTER EXTENSION … UPDATE. The simulator has the same objects in each
// version of an extension, so only the recorded version changes.
func (c *command) updateExtension(n *ast.UpdateExtension) error {
	def, installed := &pgdata.Extension{Name: "plpgsql", Version: "1.0"}, catalog.Extension{Version: "1.0"}
	if n.Name != def.Name {
		rel, err := c.find(&ast.Object{Kind: ast.ObjectExtension, Name: n.Name})
		if err != nil {
			return err
		}
		def, installed = pgdata.ExtensionNamed(n.Name), *rel.Extension
	}
	version, err := c.extensionVersion(def, n.Version)
	if err != nil {
		return err
	}
	if version == installed.Version {
		c.Env.Tell(sqlerr.New("00000", "version \"%s\" of extension \"%s\" is already installed", version, n.Name))
		return nil
	}
	installed.Version = version
	return c.Tx.ReplaceRelation(c.Ctx, installed.Relation())
}

// members makes the types, functions and views of an extension. Its operators, casts and operator
// classes have no descriptors: they count while the extension is there.
func (c *command) members(x *catalog.Extension, def *pgdata.Extension) error {
	for _, of := range def.Types {
		if of.IsArray {
			continue
		}
		t := &catalog.Type{OID: of.OID, Schema: x.Schema, Name: of.Name, Kind: 'b', Array: of.Array, TypMod: types.NoTypmod}
		for _, rel := range []*catalog.Relation{t.Relation(), catalog.ArrayType(c.Tx, t)} {
			if err := c.Tx.CreateRelation(c.Ctx, rel); err != nil {
				return err
			}
		}
		x.Members = append(x.Members, t.OID)
	}
	for _, p := range def.Procs {
		f := &catalog.Function{Proc: *p, Schema: x.Schema, Language: "c", Parallel: 's', ACL: catalog.InitialFunctionACL(p.OID)}
		f.Body = strings.TrimPrefix(p.Source, x.Name+".")
		if p.Kind == 'a' {
			step := def.Proc(f.Body)
			f.Aggregate = &catalog.Aggregate{Transition: step.OID, State: step.Result}
			if a, ok := extensions.Aggregates[p.Source]; ok {
				f.Aggregate.Final, f.Aggregate.Initial = def.Proc(a.Final).OID, &a.Initial
			}
		}
		if body, ok := extensions.Bodies[p.Source]; ok {
			f.Language, f.Body = "plpgsql", body
		}
		if err := c.storeRoutine(f, false); err != nil {
			return err
		}
		x.Members = append(x.Members, f.OID)
	}
	return c.memberViews(x)
}

func (c *command) memberViews(x *catalog.Extension) error {
	sql, ok := extensions.Views[x.Name]
	if !ok {
		return nil
	}
	all, err := c.Meaning().Parse(fmt.Sprintf(sql, catalog.QuoteIdentifier(x.Schema)))
	for _, s := range all {
		n := s.Node.(*ast.CreateView)
		if err := c.CreateView(n); err != nil {
			return err
		}
		rel, _ := c.Tx.RelationByName(x.Schema, n.View.Name)
		x.Members = append(x.Members, rel.OID)
		if err := c.ChangeTable(rel.OID, func(view *catalog.Table) { view.ACL = pgcatalog.WithExtensionGrant(c.Tx, x.Name, view.ACL) }); err != nil {
			return err
		}
	}
	return err
}

// extensionOf finds the extension that has brought an object; nil if none has.
func (c *command) extensionOf(oid uint32) *catalog.Extension {
	for _, def := range pgdata.Extensions() {
		if x := catalog.FindExtension(c.Tx, def.Name); x != nil && slices.Contains(x.Members, oid) {
			return x
		}
	}
	return nil
}

// extension adds an extension, which needs its schema and takes its types and views along.
func (g *graph) extension(rel *catalog.Relation) {
	g.inSchema(rel.Extension.Schema, g.extensionObject(rel, true))
	for _, oid := range rel.Extension.Members {
		if member, ok := g.Tx.RelationByOID(oid); ok {
			g.add(rel.OID, g.whole(member), true)
		}
	}
	for _, other := range g.Tx.Relations() {
		if other.Table != nil {
			g.indexesBy(rel.Extension, other.Table)
		}
	}
}

// indexesBy adds the indexes of a table that name an operator class of an extension. Those over its own
// types go with their columns.
func (g *graph) indexesBy(x *catalog.Extension, t *catalog.Table) {
	for _, ix := range t.Indexes {
		if slices.ContainsFunc(pgdata.ExtensionNamed(x.Name).OpClasses, func(c *pgdata.OpClass) bool {
			return !pgdata.OfExtension(c.Type) && slices.Contains(ix.Classes, c.Name)
		}) {
			drop := func() error { return g.RemoveIndex(t.OID, ix.OID) }
			g.add(x.OID, object{oid: t.OID, part: "index " + ix.Name, what: "index " + ix.Name, rank: ix.OID, drop: drop}, false)
		}
	}
}

// dropMembers drops the functions of an extension that goes.
func (c *command) dropMembers(x *catalog.Extension, cascade bool) error {
	for _, oid := range x.Members {
		f, ok := catalog.FunctionByOID(c.Tx, oid)
		if !ok {
			continue
		}
		if err := c.dropUsers(f, cascade); err != nil {
			return err
		}
		if err := c.replaceRoutine(f, nil); err != nil {
			return err
		}
	}
	return nil
}
