package parse

import (
	"strings"

	pgquery "github.com/pganalyze/pg_query_go/v6"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/syntax/grammar"
)

// translator makes one ast tree out of one tree of the grammar. It keeps the
// first error and goes on with zero values, so the callers need not check each
// step; the tree is thrown away in that case.
type translator struct {
	dialect
	text    string // the whole query string
	own     string // the statement
	counted *counter
	params  int   // highest parameter number seen
	version int32 // of the grammar
	err     *sqlerr.Error
}

func (t *translator) fail(err *sqlerr.Error) {
	if t.err == nil {
		t.err = err
	}
}

func (t *translator) unsupported(feature string) { t.fail(sqlerr.Unsupported(feature)) }

// refuse fails with the name of a node that has no translation in this place.
func (t *translator) refuse(n *pgquery.Node) {
	t.fail(withVersionHint(sqlerr.Unsupported(nodeFeature(n)), n))
}

// nodeName is the name of the message inside n, "" if there is none.
func nodeName(n *pgquery.Node) string {
	if n == nil || n.Node == nil {
		return ""
	}
	r := n.ProtoReflect()
	fd := r.WhichOneof(r.Descriptor().Oneofs().Get(0))
	if fd == nil || fd.Kind() != protoreflect.MessageKind {
		return ""
	}
	return string(fd.Message().Name())
}

// at turns the grammar's byte offset into a position.
func (t *translator) at(offset int32) ast.At {
	if offset < 0 || int(offset) > len(t.text) {
		return 0
	}
	return ast.At(t.counted.upTo(t.text, int(offset)) + 1)
}

func (t *translator) command(n *pgquery.Node) (ast.Node, ast.Kind) {
	if d := t.viewCommand(n); d != nil {
		return d, ast.KindDefinition
	}
	switch s := n.GetNode().(type) {
	case *pgquery.Node_SelectStmt:
		return t.selectStmt(s.SelectStmt), ast.KindSelect
	case *pgquery.Node_InsertStmt:
		return t.insert(s.InsertStmt), ast.KindInsert
	case *pgquery.Node_UpdateStmt:
		return t.update(s.UpdateStmt), ast.KindUpdate
	case *pgquery.Node_DeleteStmt:
		return t.deleteStmt(s.DeleteStmt), ast.KindDelete
	case *pgquery.Node_MergeStmt:
		return t.merge(s.MergeStmt), ast.KindMerge
	case *pgquery.Node_CreateStmt:
		return t.createTable(s.CreateStmt), ast.KindDefinition
	case *pgquery.Node_IndexStmt:
		return t.createIndex(s.IndexStmt), ast.KindDefinition
	case *pgquery.Node_ConstraintsSetStmt:
		return t.setConstraints(s.ConstraintsSetStmt), ast.KindDefinition
	case *pgquery.Node_DropStmt:
		return t.drop(s.DropStmt)
	case *pgquery.Node_CreateSchemaStmt:
		return t.createSchema(s.CreateSchemaStmt), ast.KindDefinition
	case *pgquery.Node_TruncateStmt:
		return t.truncate(s.TruncateStmt), ast.KindDefinition
	}
	if d := t.routineCommand(n); d != nil {
		return d, ast.KindDefinition
	}
	if d := t.objectCommand(n); d != nil {
		return d, ast.KindDefinition
	}
	return t.sessionCommand(n)
}

func (t *translator) sessionCommand(n *pgquery.Node) (ast.Node, ast.Kind) {
	switch s := n.GetNode().(type) {
	case *pgquery.Node_TransactionStmt:
		return t.transaction(s.TransactionStmt), ast.KindTransaction
	case *pgquery.Node_VariableSetStmt:
		return t.set(s.VariableSetStmt), ast.KindSet
	case *pgquery.Node_VariableShowStmt:
		t.carry(s.VariableShowStmt, "name")
		return &ast.Show{Name: s.VariableShowStmt.Name}, ast.KindShow
	case *pgquery.Node_PrepareStmt:
		return t.prepare(s.PrepareStmt), ast.KindPrepare
	case *pgquery.Node_ExecuteStmt:
		t.carry(s.ExecuteStmt, "name", "params")
		return &ast.Execute{Name: s.ExecuteStmt.Name, Args: t.exprs(s.ExecuteStmt.Params)}, ast.KindExecute
	case *pgquery.Node_DeallocateStmt:
		t.carry(s.DeallocateStmt, "name", "isall", "location")
		return &ast.Deallocate{Name: s.DeallocateStmt.Name}, ast.KindDeallocate
	case *pgquery.Node_DiscardStmt:
		return t.discard(s.DiscardStmt), ast.KindDiscard
	}
	if u := t.utility(n); u != nil {
		return u, ast.KindUtility
	}
	t.refuse(n)
	return nil, ast.KindUnknown
}

// name reads a String node.
func (t *translator) name(n *pgquery.Node) string {
	s, ok := n.GetNode().(*pgquery.Node_String_)
	if !ok {
		t.refuse(n)
		return ""
	}
	return s.String_.Sval
}

func (t *translator) names(ns []*pgquery.Node) []string {
	var out []string
	for _, n := range ns {
		out = append(out, t.name(n))
	}
	return out
}

// qualified splits a name of one or two parts into schema and name.
func (t *translator) qualified(ns []*pgquery.Node) (schema, name string) {
	parts := t.names(ns)
	switch len(parts) {
	case 1:
		return "", parts[0]
	case 2:
		return parts[0], parts[1]
	default:
		t.unsupported("a cross-database reference")
		return "", ""
	}
}

// created reads the name of a relation that is made, and how long it lasts.
func (t *translator) created(r *pgquery.RangeVar, onCommit pgquery.OnCommitAction) (ast.TableName, ast.Persistence) {
	t.carry(r, "schemaname", "relname", "inh", "relpersistence", "location")
	out := ast.Persistence{Temporary: r.GetRelpersistence() == "t", Unlogged: r.GetRelpersistence() == "u"}
	switch onCommit {
	case pgquery.OnCommitAction_ONCOMMIT_PRESERVE_ROWS:
		out.OnCommit = 'p'
	case pgquery.OnCommitAction_ONCOMMIT_DELETE_ROWS:
		out.OnCommit = 'd'
	case pgquery.OnCommitAction_ONCOMMIT_DROP:
		out.OnCommit = 'D'
	}
	return ast.TableName{At: t.at(r.GetLocation()), Schema: r.GetSchemaname(), Name: r.GetRelname()}, out
}

// rangeVar reads a table name; temporary and unlogged tables are refused.
func (t *translator) rangeVar(r *pgquery.RangeVar) (ast.TableName, string) {
	if r == nil {
		return ast.TableName{}, ""
	}
	t.carry(r, "schemaname", "relname", "inh", "relpersistence", "alias", "location")
	switch r.Relpersistence {
	case "", "p":
	case "t":
		t.unsupported("a temporary table")
	default:
		t.unsupported("an unlogged table")
	}
	name := ast.TableName{At: t.at(r.Location), Schema: r.Schemaname, Name: r.Relname}
	if r.Alias == nil {
		return name, ""
	}
	return name, r.Alias.Aliasname
}

// sql writes an expression as text, as a catalog keeps it; "" for none.
func (t *translator) sql(n *pgquery.Node) string {
	if n == nil || t.err != nil {
		return ""
	}
	target := &pgquery.Node{Node: &pgquery.Node_ResTarget{ResTarget: &pgquery.ResTarget{Val: n}}}
	return strings.TrimPrefix(t.statement(&pgquery.Node{Node: &pgquery.Node_SelectStmt{SelectStmt: &pgquery.SelectStmt{
		TargetList:  []*pgquery.Node{target},
		LimitOption: pgquery.LimitOption_LIMIT_OPTION_DEFAULT, Op: pgquery.SetOperation_SETOP_NONE,
	}}}), "SELECT ")
}

// statement writes a statement as text.
func (t *translator) statement(n *pgquery.Node) string {
	if n == nil || t.err != nil {
		return ""
	}
	text, err := grammar.Deparse(&pgquery.ParseResult{Version: t.version, Stmts: []*pgquery.RawStmt{{Stmt: t.forDeparse(n)}}})
	if err != nil {
		t.unsupported("a stored expression that cannot be written as text")
	}
	return text
}

// distinctOptions returns a command's options, and fails if one of them is given twice. Only a function's SET may be.
func (t *translator) distinctOptions(options []*pgquery.Node) []*pgquery.Node {
	seen := map[string]bool{}
	for _, n := range options {
		d := n.GetDefElem()
		if seen[d.GetDefname()] {
			t.fail(sqlerr.New("42601", "conflicting or redundant options").At(int32(t.at(d.GetLocation()))))
		}
		seen[d.GetDefname()] = d.GetDefname() != "set"
	}
	return options
}

// nonEmpty leaves out the empty nodes that the grammar pads some lists with.
func nonEmpty(ns []*pgquery.Node) []*pgquery.Node {
	var out []*pgquery.Node
	for _, n := range ns {
		if n != nil && n.Node != nil {
			out = append(out, n)
		}
	}
	return out
}

func (t *translator) list(n *pgquery.Node) []*pgquery.Node {
	l, ok := n.GetNode().(*pgquery.Node_List)
	if !ok {
		t.refuse(n)
		return nil
	}
	return l.List.Items
}
