package session

import (
	"context"
	"strings"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/cache/mvcc"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/dml"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/analyze"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/explain"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/plan"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// explaining are the options of EXPLAIN that matter.
type explaining struct {
	explain.Options
	analyze, json bool
}

func explainOptions(list []ast.Option) (explaining, error) {
	o := explaining{Costs: true, Timing: true, Summary: true}
	for _, option := range list {
		on := true
		switch option.Value {
		case "off", "false", "0":
			on = false
		}
		switch option.Name {
		case "generic_plan":
			if on {
				return o, sqlerr.Unsupported("EXPLAIN (GENERIC_PLAN)").ForOption("EXPLAIN", option.Name)
			}
		case "analyze":
			o.analyze = on
		case "costs":
			o.Costs = on
		case "timing":
			o.Timing = on
		case "summary":
			o.Summary = on
		case "format":
			if o.json = option.Value == "json"; !o.json && option.Value != "text" {
				return o, sqlerr.Unsupported("EXPLAIN (FORMAT " + strings.ToUpper(option.Value) + ")")
			}
		case "verbose", "settings", "buffers", "wal":
		default:
			return o, sqlerr.New("42601", "unrecognized EXPLAIN option \"%s\"", option.Name).ForOption("EXPLAIN", option.Name).At(option.Position())
		}
	}
	o.Summary = o.Summary && o.analyze
	return o, nil
}

// explainColumns are the columns of EXPLAIN.
func explainColumns(node *ast.Explain) []Column {
	oid := types.Text
	if o, err := explainOptions(node.Options); err == nil && o.json {
		oid = types.JSON
	}
	return []Column{{Name: "QUERY PLAN", Type: oid, TypMod: types.NoTypmod}}
}

// explainCommand is EXPLAIN.
func (s *Session) explainCommand(ctx context.Context, node *ast.Explain, x execution) error {
	o, err := explainOptions(node.Options)
	if err != nil {
		return err
	}
	stmt, given := node.Query, []types.OID(nil)
	if e, ok := stmt.Node.(*ast.Execute); ok {
		target, err := s.statements.statement(e.Name)
		if err != nil {
			return err
		}
		stmt, given = *target.stmt, target.params
	} else if x.portal != nil {
		given, x.params = x.portal.prepared.params, x.portal.params
	}
	if stmt.Kind.IsSession() || stmt.Kind == ast.KindDefinition || stmt.Kind == ast.KindUnsupported {
		return sqlerr.Unsupported("EXPLAIN of a command other than SELECT, INSERT, UPDATE, DELETE and MERGE")
	}
	stmt.Params = len(given)
	x.prepared = &prepared{stmt: &stmt, given: given}
	if o.analyze {
		if err := s.readyToMeasure(ctx, node, &x); err != nil {
			return err
		}
	}
	txn, err := s.tx.snapshot(ctx)
	if err != nil {
		return err
	}
	s.env.refresh(ctx)
	meaning := s.env.Meaning(txn)
	meaning.Inline, meaning.FollowsPath = true, true // as for a statement that runs
	analysed, err := analyze.Analyze(meaning, stmt, given)
	if err != nil {
		return err
	}
	root, err := s.explained(ctx, txn, analysed, x.params, &o)
	if err != nil {
		return err
	}
	if err := s.tx.waitStable(ctx); err != nil {
		return err
	}
	x.out.Begin(Result{Columns: explainColumns(node), Formats: x.formats, Style: s.Style(), Describe: x.describe})
	if o.json {
		d, err := types.ParseText(types.JSON, types.NoTypmod, root.JSON(o.Options))
		if err != nil {
			return err
		}
		return x.out.Row(types.Row{d})
	}
	for _, line := range root.Lines(o.Options) {
		if err := x.out.Row(types.Row{line}); err != nil {
			return err
		}
	}
	return nil
}

// readyToMeasure checks that the statement of EXPLAIN ANALYZE may run, and evaluates the arguments
// of an EXECUTE.
func (s *Session) readyToMeasure(ctx context.Context, node *ast.Explain, x *execution) (err error) {
	if err := s.compile(ctx, x.prepared); err != nil {
		return err
	}
	if err := s.mayRun(x.prepared); err != nil {
		return err
	}
	if _, err := s.ready(ctx, x.prepared); err != nil {
		return err
	}
	if e, ok := node.Query.Node.(*ast.Execute); ok {
		x.params, err = dml.EvalArgs(ctx, &s.env.Env, s.tx.txn(), e.Name, e.Args, x.prepared.params)
	}
	return err
}

// explained describes a statement. With ANALYZE it runs the statement, drops its rows, and notes
// the times in o.
func (s *Session) explained(ctx context.Context, txn *mvcc.Txn, stmt *tree.Statement, params []types.Datum, o *explaining) (*explain.Node, error) {
	if !o.analyze {
		if err := stmt.Needs.Check(txn); err != nil {
			return nil, err
		}
		dml.ReadyIndexes(stmt.Tables, txn)
		return explain.Of(ctx, stmt, s.env.Classes(txn), txn)
	}
	began := time.Now()
	program, planner, err := dml.Measured(&s.env.Env, txn, stmt)
	if err != nil {
		return nil, err
	}
	o.Planning = time.Since(began)
	root, err := explain.Planned(stmt, s.env.Classes(txn), planner)
	if err != nil {
		return nil, err
	}
	root.Actual = &plan.Actual{}
	root.Actual.Measure(func(row func(func())) {
		_, err = program.Run(ctx, &s.env.Env, txn, params, func(types.Row) error {
			row(func() {})
			return nil
		})
	})
	o.Execution = root.Actual.Total
	return root, err
}
