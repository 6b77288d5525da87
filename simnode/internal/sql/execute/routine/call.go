package routine

import (
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/syntax/plpgsql"
)

// outputsOf gives the variables that a CALL puts its row into: the arguments for the
// parameters for output.
func (a *activation) outputsOf(s *statement) ([]plpgsql.Target, error) {
	call, ok := s.node.Node.(*ast.Call)
	if !ok {
		return nil, nil
	}
	f := a.procedure(call.Func)
	if f == nil {
		return nil, nil
	}
	var out []plpgsql.Target
	for i := range f.Modes {
		if !isOutput(f.Modes[i]) {
			continue
		}
		name := ""
		if i < len(f.Names) {
			name = f.Names[i]
		}
		t := s.scope.Target(argumentNames(call.Func.Args, i, name))
		if t == nil {
			return nil, sqlerr.New("42601", "procedure parameter \"%s\" is an output parameter but corresponding argument is not writable", name)
		}
		out = append(out, *t)
	}
	return out, nil
}

func (a *activation) procedure(call *ast.Func) *catalog.Function {
	for _, f := range catalog.FindFunctions(a.tx, a.env.Path, call.Schema, call.Name) {
		if f.Kind == 'p' && len(f.AllArgs) >= len(call.Args) && len(f.AllArgs)-len(f.Defaults) <= len(call.Args) {
			return f
		}
	}
	return nil
}

// argumentNames gives the name that stands for a parameter, nil if it isn't one.
func argumentNames(args []ast.Expr, i int, name string) []string {
	var x ast.Expr
	if i < len(args) {
		x = args[i]
	}
	for _, arg := range args {
		if n, ok := arg.(*ast.NamedArg); ok && n.Name == name {
			x = n.Arg
		}
	}
	c, ok := x.(*ast.ColumnRef)
	switch {
	case !ok:
		return nil
	case c.Table != "":
		return []string{c.Table, c.Name}
	}
	return []string{c.Name}
}
