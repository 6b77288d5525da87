package analyze

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/citext"
	"github.com/anywriter/anywriter/simnode/internal/value/collation"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

func (s *scope) collate(e *ast.Collate) (tree.Expr, error) {
	x, err := s.expr(e.Arg)
	if err != nil {
		return nil, err
	}
	if x.Type() == types.Unknown { // a parameter too
		if x, err = s.Specific(x, types.Text, "COLLATE", e.Arg); err != nil {
			return nil, err
		}
	}
	if s.Values.BaseType(x.Type()) == citext.OID {
		return nil, sqlerr.Unsupported("COLLATE on citext").At(e.Position())
	}
	if elem := s.Values.Elem(s.Values.BaseType(x.Type())); s.Values.Info(elem).Category == types.CategoryString {
		return nil, sqlerr.Unsupported("COLLATE on an array").At(e.Position())
	}
	if !slices.Contains([]types.OID{types.Text, types.Varchar, types.Bpchar, types.Name}, s.Values.BaseType(x.Type())) {
		return nil, sqlerr.New("42804", "collations are not supported by type %s", s.NameOf(x.Type())).At(e.Position())
	}
	stored, err := s.Collation(e.Collation)
	if err != nil {
		return nil, sqlerr.Placed(err, e.Position())
	}
	c := collation.FromStored(stored)
	if !c.IsICU() {
		return &tree.Collate{Arg: x, Collation: e.Collation.Name}, nil
	}
	if own := catalog.EntryByOID(s.Catalog, catalog.ClassCollation, c.OID); own != nil {
		if s.Classes = append(s.Classes, own.OID); s.Found != nil {
			s.Found(e.Position(), own.Schema, own.OID)
		}
	}
	return &tree.Collate{Arg: x, Collation: stored}, nil
}

// byteOrder reports whether one of the types is a text, and the database's collation is "C".
func (a *analyzer) byteOrder(of ...types.OID) bool {
	if a.Catalog == nil || !slices.ContainsFunc(of, tree.Collatable) {
		return false
	}
	if a.database == nil {
		a.database = a.Catalog.Database()
	}
	return a.database.ByteOrder()
}

// hold returns what stands for the value of x that an enclosing expression keeps in a slot.
func hold(x tree.Expr, slot int) *tree.Held {
	return &tree.Held{T: x.Type(), Slot: slot, Collation: tree.CommonCollation(x)}
}

// fieldCollation returns the collation of the field of a row that x fills.
func fieldCollation(x tree.Expr) collation.Collation {
	if c, ok := x.(*tree.Column); ok { // a system catalog's column of type name has one too
		return c.Collation
	}
	return tree.CommonCollation(x)
}

// withCollation gives x the implicit collation c, if that isn't the database's and the type of x takes one.
func (a *analyzer) withCollation(x tree.Expr, c collation.Collation) tree.Expr {
	of := a.Values.BaseType(x.Type())
	if isDefault := !c.IsICU() && (!c.Bytes || a.byteOrder(of)); isDefault || !tree.Collatable(of) {
		return x
	}
	return &tree.Collate{Arg: x, Collation: c.Stored(), Implicit: true}
}

// builtinCollations maps the collations that a value can have to the name that a column keeps.
var builtinCollations = map[string]string{
	"C": "C", "POSIX": "POSIX", "ucs_basic": "ucs_basic", "default": "default", "en_US": "default", "en_US.utf8": "default",
}

// localeName matches the collations that PostgreSQL may have from its operating system or from ICU.
var localeName = regexp.MustCompile(`^([a-z]{2,3}_[A-Z]{2}([.@].*)?|C\.(utf8|UTF-8)|[a-z]{2,3}(-\w+)*-x-icu)$`)

// Collation checks the collation of a COLLATE clause, if any, and returns the name that a column or an index
// keeps of it. The error is 0A000 for a collation that the simulator lacks, 42704 for an unknown one.
func (c Context) Collation(n ast.Name) (string, error) {
	if n.Name == "" {
		return "", nil
	}
	builtin := n.Schema == "" || n.Schema == catalog.SchemaCatalog
	if kept, ok := builtinCollations[n.Name]; ok && builtin {
		return kept, nil
	}
	if icu, ok := catalog.FindICU(c.Catalog, c.Path, n.Schema, n.Name); ok {
		return icu.Stored(), nil
	}
	if builtin && localeName.MatchString(n.Name) {
		return "", sqlerr.Unsupported("collation " + n.Name)
	}
	if !builtin && c.Catalog != nil {
		if err := catalog.CheckSchema(c.Catalog, n.Schema); err != nil {
			return "", err
		}
	}
	return "", sqlerr.New("42704", "collation \"%s\" for encoding \"UTF8\" does not exist", strings.TrimPrefix(n.Schema+"."+n.Name, ".")).ForOption("COLLATE", n.Name)
}

// inICU adapts a call of a built-in function whose arguments have an ICU collation.
func (s *scope) inICU(call *tree.Call, p *pgdata.Proc) error {
	if err := s.checkExplicit(call.Args); err != nil {
		return err
	}
	c := tree.CollationOf(call)
	if !c.IsICU() || p.OID >= catalog.FirstUserOID {
		return nil
	}
	fn, changed := call.Fn.InICU(p, call.Args[0].Type(), c.ICU)
	if call.Fn = fn; changed && call.Op != "" {
		call.Op, call.Custom = "", &tree.Operator{Name: call.Op}
	}
	return nil
}

// checkExplicit fails if two arguments name different collations, one of them of ICU.
func (s *scope) checkExplicit(args []tree.Expr) error {
	var first *tree.Collate
	for _, x := range args {
		c, ok := x.(*tree.Collate)
		if !ok || c.Implicit {
			continue
		}
		if first = cmp.Or(first, c); tree.CollationOf(first).OID != tree.CollationOf(c).OID {
			_, one := catalog.CollationParts(s.Catalog, first.Collation)
			_, other := catalog.CollationParts(s.Catalog, c.Collation)
			return sqlerr.New("42P21", "collation mismatch between explicit collations \"%s\" and \"%s\"", one, other)
		}
	}
	return nil
}
