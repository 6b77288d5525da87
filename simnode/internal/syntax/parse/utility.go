package parse

import (
	"math"
	"slices"
	"strconv"
	"strings"

	pgquery "github.com/pganalyze/pg_query_go/v6"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
)

// utility translates the commands that a session carries out; nil means that n is none of
// them.
func (t *translator) utility(n *pgquery.Node) ast.Utility {
	switch s := n.GetNode().(type) {
	case *pgquery.Node_CopyStmt:
		return t.copyStmt(s.CopyStmt)
	case *pgquery.Node_DeclareCursorStmt:
		return t.declare(s.DeclareCursorStmt)
	case *pgquery.Node_FetchStmt:
		return t.fetch(s.FetchStmt)
	case *pgquery.Node_ClosePortalStmt:
		return &ast.CloseCursor{Name: s.ClosePortalStmt.Portalname}
	case *pgquery.Node_ListenStmt:
		return &ast.Listen{Channel: s.ListenStmt.Conditionname}
	case *pgquery.Node_UnlistenStmt:
		return &ast.Unlisten{Channel: s.UnlistenStmt.Conditionname}
	case *pgquery.Node_NotifyStmt:
		return &ast.Notify{Channel: s.NotifyStmt.Conditionname, Payload: s.NotifyStmt.Payload}
	case *pgquery.Node_LockStmt:
		return t.lockTable(s.LockStmt)
	case *pgquery.Node_VacuumStmt:
		return t.vacuum(s.VacuumStmt)
	case *pgquery.Node_ReindexStmt:
		return t.reindex(s.ReindexStmt)
	case *pgquery.Node_ClusterStmt:
		out := &ast.Maintenance{Command: "CLUSTER", Using: s.ClusterStmt.Indexname}
		if s.ClusterStmt.Relation == nil {
			out.Alone = "CLUSTER"
			if t.hasWords("cluster", "(") {
				t.requireSyntax(pgdata.V17, "CLUSTER with options and without a table", ")")
			}
		}
		return t.maintained(out, s.ClusterStmt.Relation, nil)
	case *pgquery.Node_CheckPointStmt:
		return &ast.Maintenance{Command: "CHECKPOINT"}
	case *pgquery.Node_ExplainStmt:
		return &ast.Explain{Query: t.inner(s.ExplainStmt.Query), Options: t.options(s.ExplainStmt.Options)}
	}
	return nil
}

// inner translates the statement that another one carries.
func (t *translator) inner(n *pgquery.Node) ast.Statement {
	node, kind := t.command(n)
	return ast.Statement{Text: t.text, Kind: kind, Params: t.params, Node: node}
}

func (t *translator) copyStmt(s *pgquery.CopyStmt) ast.Utility {
	out := &ast.Copy{
		From: s.IsFrom, Columns: t.names(s.Attlist), Server: s.IsProgram || s.Filename != "",
		Options: t.options(s.Options), Where: t.sql(s.WhereClause),
	}
	if s.Query != nil {
		query := t.inner(s.Query)
		out.Query = &query
		return out
	}
	out.Table, _ = t.rangeVar(s.Relation)
	return out
}

// options reads the options of a command.
func (t *translator) options(ns []*pgquery.Node) []ast.Option {
	var out []ast.Option
	for _, n := range ns {
		d := n.GetDefElem()
		if d == nil {
			t.refuse(n)
			return nil
		}
		out = append(out, t.option(d))
	}
	return out
}

func (t *translator) option(d *pgquery.DefElem) ast.Option {
	o := ast.Option{At: t.at(d.Location), Name: d.Defname, Given: d.Arg != nil}
	switch v := d.Arg.GetNode().(type) {
	case nil:
	case *pgquery.Node_String_:
		o.Value = v.String_.Sval
	case *pgquery.Node_Integer:
		o.Value, o.Number = strconv.Itoa(int(v.Integer.Ival)), true
	case *pgquery.Node_Float:
		o.Value, o.Number = v.Float.Fval, true
	case *pgquery.Node_Boolean:
		o.Value = strconv.FormatBool(v.Boolean.Boolval)
	case *pgquery.Node_AStar:
		o.Star = true
	case *pgquery.Node_List:
		o.List = t.names(v.List.Items)
	case *pgquery.Node_TypeName:
		o.Value = t.typeName(v.TypeName).Name
	default:
		t.refuse(d.Arg)
	}
	return o
}

// The bits of PostgreSQL's CURSOR_OPT.
const (
	cursorBinary   = 1
	cursorScroll   = 2
	cursorNoScroll = 4
	cursorHold     = 32
)

func (t *translator) declare(s *pgquery.DeclareCursorStmt) ast.Utility {
	return &ast.Declare{
		Name: s.Portalname, Query: t.inner(s.Query),
		Binary: s.Options&cursorBinary != 0, Hold: s.Options&cursorHold != 0,
		Scroll: s.Options&cursorScroll != 0, NoScroll: s.Options&cursorNoScroll != 0,
	}
}

func (t *translator) fetch(s *pgquery.FetchStmt) ast.Utility {
	out := &ast.Fetch{Name: s.Portalname, Count: s.HowMany, Move: s.Ismove}
	switch s.Direction {
	case pgquery.FetchDirection_FETCH_FORWARD:
		out.From = ast.FetchForward
	case pgquery.FetchDirection_FETCH_BACKWARD:
		out.From = ast.FetchBackward
	case pgquery.FetchDirection_FETCH_ABSOLUTE:
		out.From = ast.FetchAbsolute
	case pgquery.FetchDirection_FETCH_RELATIVE:
		out.From = ast.FetchRelative
	default:
		t.unsupported("this direction of FETCH")
	}
	if out.Count == math.MaxInt64 {
		out.Count = ast.FetchAll
	}
	return out
}

func (t *translator) lockTable(s *pgquery.LockStmt) ast.Utility {
	out := &ast.LockTable{Mode: int(s.Mode), NoWait: s.Nowait}
	for _, n := range s.Relations {
		name, _ := t.rangeVar(n.GetRangeVar())
		out.Tables, out.Only = append(out.Tables, name), append(out.Only, !n.GetRangeVar().GetInh())
	}
	return out
}

// maintenanceOptions are the options of VACUUM and ANALYZE.
var maintenanceOptions = map[string]string{
	"VACUUM":  "verbose skip_locked analyze freeze full disable_page_skipping index_cleanup process_toast truncate parallel",
	"ANALYZE": "verbose skip_locked",
}

func (t *translator) vacuum(s *pgquery.VacuumStmt) ast.Utility {
	out := &ast.Maintenance{Command: "ANALYZE", Analyze: !s.IsVacuumcmd}
	if s.IsVacuumcmd {
		out.Command, out.Alone = "VACUUM", "VACUUM"
	}
	for _, o := range t.options(s.Options) {
		unknown := sqlerr.New("42601", "unrecognized %s option \"%s\"", out.Command, o.Name).At(o.Position())
		if s.IsVacuumcmd && (o.Name == "skip_database_stats" || o.Name == "only_database_stats") { // vacuumdb sends them to 16
			out.Before16 = unknown.SimulatedSince(16, "VACUUM … "+strings.ToUpper(o.Name))
		} else if !slices.Contains(strings.Fields(maintenanceOptions[out.Command]), o.Name) {
			t.fail(unknown.ForOption(out.Command, o.Name))
		}
		out.Analyze = out.Analyze || o.Name == "analyze"
		on := isOn(o)
		switch o.Name {
		case "full":
			out.Full = on
		case "skip_locked":
			out.SkipLocked = on
		case "only_database_stats":
			out.NoTables = on
		}
	}
	if out.NoTables && (s.Rels != nil || out.Full || out.Analyze) {
		t.fail(sqlerr.New("0A000", "ONLY_DATABASE_STATS cannot be specified with tables or other VACUUM options"))
	}
	for _, n := range s.Rels {
		r := n.GetVacuumRelation()
		t.maintained(out, r.GetRelation(), t.names(r.GetVaCols()))
	}
	return out
}

// isOn returns the value of a Boolean option. One without a value is on.
func isOn(o ast.Option) bool {
	return !slices.Contains([]string{"false", "off", "0"}, strings.ToLower(o.Value))
}

func (t *translator) maintained(out *ast.Maintenance, r *pgquery.RangeVar, columns []string) ast.Utility {
	if r != nil {
		name, _ := t.rangeVar(r)
		out.Tables = append(out.Tables, ast.MaintainedTable{TableName: name, Columns: columns})
	}
	return out
}

func (t *translator) reindex(s *pgquery.ReindexStmt) ast.Utility {
	out := &ast.Maintenance{Command: "REINDEX"}
	switch s.Kind {
	case pgquery.ReindexObjectType_REINDEX_OBJECT_INDEX:
		out.Index = true
	case pgquery.ReindexObjectType_REINDEX_OBJECT_TABLE:
	case pgquery.ReindexObjectType_REINDEX_OBJECT_SCHEMA:
		out.Alone, out.Schema = "REINDEX SCHEMA", s.Name
	case pgquery.ReindexObjectType_REINDEX_OBJECT_SYSTEM:
		out.Alone, out.Database = "REINDEX SYSTEM", s.Name
	default:
		out.Alone, out.Database = "REINDEX DATABASE", s.Name
	}
	if s.Relation == nil && s.Name == "" {
		t.requireSyntax(pgdata.V16, out.Alone+" without a name", ";")
	}
	concurrently := false
	for _, o := range t.options(s.Params) {
		if o.Name == "concurrently" {
			concurrently = isOn(o)
		}
	}
	if concurrently {
		out.Alone = "REINDEX CONCURRENTLY"
	}
	return t.maintained(out, s.Relation, nil)
}
