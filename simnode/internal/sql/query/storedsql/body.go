package storedsql

import (
	"slices"
	"strconv"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/analyze"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/deparse"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// BindBody binds the names in an SQL-standard body, as BindQuery does in a view. A body that fails
// to analyse stays as it is.
func BindBody(c analyze.Context, f *catalog.Function) {
	found, fresh := watch(&c), *f
	fresh.Path = c.Path // with the session's temporary tables
	if tables, err := inBody(c, &fresh); err == nil {
		f.Written, f.Body, f.Tables = f.Body, found.bind(c.Catalog, f.Body, 0), tables
	}
}

func inBody(c analyze.Context, f *catalog.Function) ([]catalog.ViewTable, error) {
	stmts, err := c.Parse(f.Body)
	if err != nil {
		return nil, err
	}
	c.Path, c.Variables = f.Path, arguments{f}
	return analyze.Body(c, stmts)
}

// describeBody writes a body of RETURN, or of BEGIN ATOMIC with nothing but queries.
func describeBody(c analyze.Context, namer deparse.Namer, f *catalog.Function) (out core.Expression, err error) {
	stmts, err := c.Parse(f.Body)
	if err != nil {
		return out, err
	}
	c.Path, c.User, c.Variables = f.Path, "", arguments{f}
	options := deparse.Options{Namer: namer, Function: f.Name, Params: f.InputNames()}
	for _, stmt := range stmts {
		s, err := analyze.Analyze(c, stmt, nil)
		if err != nil {
			return out, err
		}
		q, ok := s.Command.(*tree.Query)
		if !ok {
			return out, sqlerr.Unsupported("writing " + stmt.Kind.String() + " as SQL")
		}
		if f.Return {
			options.Query = q
			text, err := deparse.Expr(q.Targets[0], options)
			out.SQL = "RETURN " + text
			return out, err
		}
		text, err := deparse.Query(q, nil, options)
		if err != nil {
			return out, err
		}
		out.SQL += text + "\n"
	}
	out.SQL = "BEGIN ATOMIC\n" + out.SQL + "END"
	return out, nil
}

// arguments are those of a function, as analyze.Variables.
type arguments struct{ *catalog.Function }

func (f arguments) Find(names []string) (*analyze.Variable, error) {
	if len(names) == 2 && names[0] == f.Name {
		names = names[1:]
	}
	named := slices.Index(f.InputNames(), names[0])
	for i, of := range f.Args {
		if len(names) == 1 && (i == named || names[0] == "$"+strconv.Itoa(i+1)) {
			return &analyze.Variable{N: i + 1, Type: of, TypMod: types.NoTypmod}, nil
		}
	}
	return nil, nil
}

func (f arguments) Tables() []catalog.ViewTable  { return f.Function.Tables }
func (arguments) Rows(string) *analyze.Variable  { return nil }
func (arguments) Precedence() analyze.Precedence { return analyze.ColumnFirst }
