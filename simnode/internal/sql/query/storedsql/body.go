package storedsql

import (
	"slices"
	"strconv"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/analyze"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/deparse"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// BindBody binds the names in an SQL-standard body, as BindQuery does in a view. A body that fails
// to analyse stays as it is.
func BindBody(c analyze.Context, f *catalog.Function) error {
	f.BoundName, c.FollowsPath = f.Name, true
	found, needsCasts, fresh := watch(&c), watchOperators(&c), *f
	fresh.Path = c.Path // with the session's temporary tables
	commands, tables, err := inBody(c, &fresh)
	if err != nil {
		return err
	}
	if !*needsCasts {
		f.Written, f.Body, f.Tables = f.Body, found.bind(c.Catalog, f.Body, 0), tables
		return nil
	}
	text, err := writeBody(commands, deparse.Options{Namer: namerOf(c), Function: f.Name, Params: f.InputNames()})
	if err != nil {
		return err
	}
	f.Body = strings.TrimSpace(text)
	return BindBody(c, f)
}

func inBody(c analyze.Context, f *catalog.Function) ([]tree.Command, []catalog.ViewTable, error) {
	stmts, err := c.Parse(f.Body)
	if err != nil {
		return nil, nil, err
	}
	c.Path, c.Variables = f.Path, arguments{f}
	return analyze.Body(c, stmts)
}

// describeBody writes a body of RETURN or BEGIN ATOMIC.
func describeBody(c analyze.Context, namer deparse.Namer, f *catalog.Function) (core.Expression, error) {
	commands, _, err := inBody(c, f)
	if err != nil {
		return core.Expression{}, err
	}
	options := deparse.Options{Namer: namer, Function: f.Name, Params: f.InputNames()}
	if f.Return {
		options.Query = commands[0].(*tree.Query)
		text, err := deparse.Expr(options.Query.Targets[0], options)
		return core.Expression{SQL: "RETURN " + text}, err
	}
	text, err := writeBody(commands, options)
	return core.Expression{SQL: "BEGIN ATOMIC\n" + text + "END"}, err
}

// writeBody writes the statements of a body, each with a line break at its end.
func writeBody(commands []tree.Command, options deparse.Options) (string, error) {
	var out strings.Builder
	for _, command := range commands {
		text, err := deparse.Statement(command, options)
		if err != nil {
			return "", err
		}
		out.WriteString(text + "\n")
	}
	return out.String(), nil
}

// arguments are those of a function, as analyze.Variables.
type arguments struct{ of *catalog.Function }

// Find gets a single name: the analysis resolves qualifiers and fields in such a body.
func (a arguments) Find(names []string) (*analyze.Variable, error) {
	named := slices.Index(a.of.InputNames(), names[0])
	for i, of := range a.of.Args {
		if i == named || names[0] == "$"+strconv.Itoa(i+1) {
			return &analyze.Variable{N: i + 1, Type: of, TypMod: types.NoTypmod}, nil
		}
	}
	return nil, nil
}

func (a arguments) Function() *catalog.Function  { return a.of }
func (arguments) Rows(string) *analyze.Variable  { return nil }
func (arguments) Precedence() analyze.Precedence { return analyze.ColumnFirst }
