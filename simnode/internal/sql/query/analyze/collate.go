package analyze

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/citext"
	"github.com/anywriter/anywriter/simnode/internal/value/collation"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// A value has the collation of the database or that of its bytes. An ICU collation is no property
// of a value: where ORDER BY or a comparison names one, sort keys take the place of the texts.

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
	if _, ok := s.icuNamed(e.Collation); ok {
		return nil, sqlerr.Unsupported("collation " + e.Collation.Name + " other than in ORDER BY or a comparison").At(e.Position())
	}
	if _, err := s.Collation(e.Collation); err != nil {
		return nil, sqlerr.Placed(err, e.Position())
	}
	return &tree.Collate{Arg: x, Collation: e.Collation.Name}, nil
}

// builtinCollations maps the collations that a value can have to the name that a column keeps.
var builtinCollations = map[string]string{
	"C": "C", "POSIX": "POSIX", "ucs_basic": "ucs_basic", "default": "default", "en_US": "default", "en_US.utf8": "default",
}

// localeName matches the collations that PostgreSQL may have from its operating system or from ICU.
var localeName = regexp.MustCompile(`^([a-z]{2,3}_[A-Z]{2}([.@].*)?|C\.(utf8|UTF-8)|[a-z]{2,3}(-\w+)*-x-icu)$`)

// Collation checks the collation of a COLLATE clause, if any, and returns the name that a column or an index
// keeps of it. The error is 0A000 for a collation that no value can have, 42704 for an unknown one.
func (c Context) Collation(n ast.Name) (string, error) {
	if n.Name == "" {
		return "", nil
	}
	builtin := n.Schema == "" || n.Schema == catalog.SchemaCatalog
	if kept, ok := builtinCollations[n.Name]; ok && builtin {
		return kept, nil
	}
	if _, made := c.icuNamed(n); made || builtin && localeName.MatchString(n.Name) {
		return "", sqlerr.Unsupported("collation " + n.Name)
	}
	if !builtin && c.Catalog != nil {
		if err := catalog.CheckSchema(c.Catalog, n.Schema); err != nil {
			return "", err
		}
	}
	return "", sqlerr.New("42704", "collation \"%s\" for encoding \"UTF8\" does not exist", strings.TrimPrefix(n.Schema+"."+n.Name, "."))
}

// icu is an ICU collation that a statement names.
type icu struct {
	collation.ICU
	name string
	oid  uint32 // 0 for one of PostgreSQL's
}

func (c Context) icuNamed(n ast.Name) (icu, bool) {
	if locale, ok := strings.CutSuffix(n.Name, "-x-icu"); ok && (n.Schema == "" || n.Schema == catalog.SchemaCatalog) {
		if slices.Contains([]string{"und", "en", "en-US", "en-GB"}, locale) {
			return icu{name: n.Name}, true
		}
	}
	if c.Catalog == nil || builtinCollations[n.Name] != "" && n.Schema == "" {
		return icu{}, false
	}
	schemas := []string{n.Schema}
	if n.Schema == "" {
		schemas = c.Path.Existing(c.Catalog, false)
	}
	for _, schema := range schemas {
		if e := catalog.FindEntry(c.Catalog, catalog.ClassCollation, schema, n.Name); e.OID != 0 {
			order, _ := collation.ParseICU(catalog.Option(e.Options, "locale"))
			order.Loose = !catalog.IsOn(e.Options, "deterministic")
			return icu{order, n.Name, e.OID}, true
		}
	}
	return icu{}, false
}

// withoutICU returns an expression without the ICU collations that it, or its operands of ||, name.
func (s *scope) withoutICU(e ast.Expr) (ast.Expr, []icu) {
	switch e := e.(type) {
	case *ast.Collate:
		if c, ok := s.icuNamed(e.Collation); ok {
			plain := *e
			plain.Collation = ast.Name{Name: "default"} // it still checks the type
			return &plain, []icu{c}
		}
	case *ast.Op:
		if e.Name != "||" {
			break
		}
		left, first := s.withoutICU(e.Left)
		right, second := s.withoutICU(e.Right)
		if first != nil || second != nil {
			plain := *e
			plain.Left, plain.Right = left, right
			return &plain, append(first, second...)
		}
	}
	return e, nil
}

// icuKey returns the sort key of a text in the one collation that all its parts must name.
func (s *scope) icuKey(e ast.Expr, named []icu) (tree.Expr, error) {
	c := named[0]
	if i := slices.IndexFunc(named, func(other icu) bool { return other != c }); i >= 0 {
		return nil, sqlerr.New("42P21", "collation mismatch between explicit collations \"%s\" and \"%s\"", c.name, named[i].name)
	}
	if s.reads != nil || s.Found != nil {
		return nil, sqlerr.Unsupported("collation " + c.name + " in a view or another stored expression").At(ast.Locate(e))
	}
	x, err := s.expr(e)
	if err != nil {
		return nil, err
	}
	if other, ok := x.(*tree.Collate); ok && !other.Implicit && other.Collation != "default" {
		return nil, sqlerr.New("42P21", "collation mismatch between explicit collations \"%s\" and \"%s\"", c.name, other.Collation)
	}
	switch t := s.Values.BaseType(x.Type()); {
	case t == citext.OID:
		return nil, sqlerr.Unsupported("COLLATE on citext").At(ast.Locate(e))
	case t != types.Unknown && t != types.Name && !tree.IsText(t):
		return nil, sqlerr.New("42883", "operator does not exist for text and %s", s.NameOf(x.Type())).At(ast.Locate(e))
	}
	if x, err = s.Specific(x, types.Text, "COLLATE", e); err != nil {
		return nil, err
	}
	if c.oid != 0 {
		s.Classes = append(s.Classes, c.oid)
	}
	key := &core.Routine{Name: fmt.Sprint("sort_key_", c.oid), Volatility: core.Immutable, Strict: true, Code: core.Unary(c.Key)}
	return &tree.Call{T: types.Bytea, Fn: key, Args: []tree.Expr{x}}, nil
}

// orderedBy analyses a key of ORDER BY.
func (s *scope) orderedBy(e ast.Expr) (tree.Expr, error) {
	if plain, named := s.withoutICU(e); named != nil {
		return s.icuKey(plain, named)
	}
	return s.expr(e)
}

// icuComparison analyses a comparison that names an ICU collation; nil for any other operator.
func (s *scope) icuComparison(e *ast.Op) (tree.Expr, error) {
	if e.Left == nil || !slices.Contains([]string{"<", "<=", "=", "<>", ">=", ">"}, e.Name) {
		return nil, nil
	}
	left, first := s.withoutICU(e.Left)
	right, second := s.withoutICU(e.Right)
	named := append(first, second...)
	if named == nil {
		return nil, nil
	}
	l, err := s.icuKey(left, named)
	if err != nil {
		return nil, err
	}
	r, err := s.icuKey(right, named)
	if err != nil {
		return nil, err
	}
	return s.apply(e.Name, l, r, e)
}
