package analyze

import (
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/function"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/convert"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/syntax/grammar"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// mayBeBuiltin reports whether a call can mean a function of pg_catalog.
func mayBeBuiltin(e *ast.Func) bool { return e.Schema == "" || e.Schema == catalog.SchemaCatalog }

func (a *analyzer) signature(p *pgdata.Proc) string {
	return a.CallText(p.Name, p.Args, convert.Written{})
}

// withFunctionHint names the version in the error of a call that a later PostgreSQL would resolve.
func (a *analyzer) withFunctionHint(err *sqlerr.Error, e *ast.Func, inputs []types.OID, w convert.Written) *sqlerr.Error {
	if !mayBeBuiltin(e) {
		return err
	}
	for _, p := range pgdata.LaterProcsNamed(e.Name) {
		if _, fits, _ := a.Function([]*pgdata.Proc{p}, func() string { return e.Name }, inputs, w, 0); fits {
			return a.withProcHint(err, p)
		}
	}
	if len(inputs) > 0 && pgdata.ProcsNamed(e.Name) != nil { // json_object is an older function too
		return err
	}
	return grammar.WithKeywordHint(err, e.Name, a.Values.Version)
}

// withProcHint names the version that has added a function, if that came after 15.
func (a *analyzer) withProcHint(err *sqlerr.Error, p *pgdata.Proc) *sqlerr.Error {
	switch {
	case p.Since == 0:
		return err
	case p.Since == pgdata.V16 && p.Kind == 'a', // all aggregates of 16 have code
		function.Has(p) && slices.Contains(p.Since.ProcsNamed(p.Name), p):
		return err.SimulatedSince(int(p.Since), "Function "+a.signature(p))
	}
	return err.Since(int(p.Since), "Function "+a.signature(p))
}

// withNameHint names the version in the error about a column or relation that a later PostgreSQL
// would find.
func (s *scope) withNameHint(err *sqlerr.Error, name string) *sqlerr.Error {
	switch {
	case name == "system_user":
		return grammar.WithKeywordHint(err, name, s.Values.Version)
	case s.clause == "RETURNING" && (name == "old" || name == "new") && s.Values.Version < pgdata.V18:
		return err.SimulatedSince(18, strings.ToUpper(name)+" in RETURNING")
	}
	return err
}
