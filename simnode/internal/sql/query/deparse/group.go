package deparse

import (
	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
)

func (w *writer) grouping(q *tree.Query) {
	if len(q.Groups) == 0 && q.Sets == nil {
		if q.Grouped && len(q.Aggregates) == 0 && q.Having == nil {
			w.clause("GROUP BY ()", 2, func() {})
		}
		return
	}
	if q.Sets != nil {
		w.clause("GROUP BY GROUPING SETS (", 2, func() {
			for i, set := range q.Sets {
				w.comma(i)
				w.groups("", set)
			}
		})
		w.put(")")
		return
	}
	w.clause("GROUP BY ", 2, func() {
		for i, g := range q.Groups {
			w.comma(i)
			w.key(g)
		}
	})
}

func (w *writer) aggregate(a *tree.Aggregate) {
	if a.JSON.Kind != ast.JSONUnknown {
		w.jsonConstructor(a.JSON, a.Args, a.Sort)
	} else {
		w.aggregateCall(a)
	}
	if a.Filter != nil {
		w.words(" FILTER (WHERE ", a.Filter, ")")
	}
}

func (w *writer) aggregateCall(a *tree.Aggregate) {
	within := false // WITHIN GROUP
	if known := pgdata.ProcsNamed(a.Name); len(known) > 0 {
		within = known[0].AggregateKind == 'o' || len(a.Direct) > 0
	}
	if a.OID != 0 {
		w.put(w.Namer.FunctionName(a.OID))
	} else {
		w.name(a.Name)
	}
	w.put("(")
	switch {
	case within:
		w.list(a.Direct)
		w.put(") WITHIN GROUP (")
	case len(a.Args) == 0:
		w.put("*")
	default:
		w.put(choose(a.Distinct, "DISTINCT ", ""))
		w.list(a.Args)
	}
	if a.Sort != nil {
		w.put(choose(within, "", " "), "ORDER BY ")
		w.sorted(a.Sort)
	}
	w.put(")")
}

func (w *writer) sorted(keys []tree.SortExpr) {
	for i, k := range keys {
		w.comma(i)
		w.key(k.Expr)
		w.direction(k.Desc, k.NullsFirst)
	}
}

func (w *writer) window(q *tree.Query, c *tree.WindowCall) {
	if c.Aggregate != nil {
		w.aggregate(c.Aggregate)
	} else {
		w.name(c.Name)
		w.put("(")
		w.list(c.Args)
		w.put(")")
	}
	over := q.Windows[c.Window]
	w.put(" OVER (")
	for i, e := range over.Partition {
		w.put(choose(i == 0, "PARTITION BY ", ", "))
		w.key(e)
	}
	if over.Sort != nil {
		w.put(choose(over.Partition != nil, " ", ""), "ORDER BY ")
		w.sorted(over.Sort)
	}
	if over.Frame != nil {
		w.put(choose(over.Partition != nil || over.Sort != nil, " ", ""))
		w.frame(over)
	}
	w.put(")")
}

// groups writes some of the query's grouping expressions in parentheses.
func (w *writer) groups(keyword string, positions []int) {
	var all []tree.Expr
	for _, i := range positions {
		all = append(all, w.here().query.Groups[i])
	}
	w.function(keyword, all)
}

func (w *writer) frame(over *tree.Window) {
	f := over.Frame
	w.put(choose(f.Mode == ast.FrameRows, "ROWS", choose(f.Mode == ast.FrameGroups, "GROUPS", "RANGE")), " BETWEEN ")
	bound := f.Start
	for i, offset := range []tree.Expr{over.Start, over.End} {
		if i == 1 {
			w.put(" AND ")
			bound = f.End
		}
		switch {
		case offset != nil:
			w.expr(offset, false)
			w.put(choose(bound == ast.BoundPreceding, " PRECEDING", " FOLLOWING"))
		case bound == ast.BoundCurrent:
			w.put("CURRENT ROW")
		default:
			w.put(choose(i == 0, "UNBOUNDED PRECEDING", "UNBOUNDED FOLLOWING"))
		}
	}
	switch f.Exclude {
	case ast.ExcludeCurrent:
		w.put(" EXCLUDE CURRENT ROW")
	case ast.ExcludeGroup:
		w.put(" EXCLUDE GROUP")
	case ast.ExcludeTies:
		w.put(" EXCLUDE TIES")
	}
}
