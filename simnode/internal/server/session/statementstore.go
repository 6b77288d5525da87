package session

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/server/setting"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/cursor"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// statementStore has a session's prepared statements and portals.
//
// A portal has a copy of its statement, so it outlives the original. It ends with its transaction,
// or with a rollback to a savepoint from before it. Portals and cursors share one space of names.
type statementStore struct {
	settings *setting.Values
	cursors  *cursor.Set

	prepared map[string]*prepared
	portals  map[string]*portal
	unnamed  bound // unnamed is the memory of the portal "".
}

func (st *statementStore) statement(name string) (*prepared, error) {
	p, ok := st.prepared[name]
	switch {
	case ok:
		return p, nil
	case name == "":
		return nil, sqlerr.New("26000", "unnamed prepared statement does not exist")
	default:
		return nil, sqlerr.New("26000", "prepared statement \"%s\" does not exist", name).From("FetchPreparedStatement")
	}
}

func (st *statementStore) deallocate(node *ast.Deallocate) (string, error) {
	if node.Name == "" {
		clear(st.prepared)
		return "DEALLOCATE ALL", nil
	}
	if _, ok := st.prepared[node.Name]; !ok {
		return "", sqlerr.New("26000", "prepared statement \"%s\" does not exist", node.Name).From("FetchPreparedStatement")
	}
	delete(st.prepared, node.Name)
	return "DEALLOCATE", nil
}

func (st *statementStore) portal(name string) (*portal, error) {
	if p, ok := st.portals[name]; ok {
		return p, nil
	}
	if c := st.cursors.Get(name); c != nil {
		fetch := &ast.Statement{Node: &ast.Fetch{Name: name}}
		return &portal{prepared: &prepared{stmt: fetch}, formats: formatsOf(c), ran: true, cursor: c}, nil
	}
	return nil, sqlerr.New("34000", "portal \"%s\" does not exist", name)
}

// nameIsFree checks the name of a new cursor or portal.
func (st *statementStore) nameIsFree(name string) error {
	if st.portals[name] != nil || st.cursors.Get(name) != nil {
		return sqlerr.New("42P03", "cursor \"%s\" already exists", name)
	}
	return nil
}

// addPortal stores a portal with a copy of its statement.
func (st *statementStore) addPortal(p portal, statement *prepared, made time.Time) {
	b := &st.unnamed
	if p.name != "" {
		b = new(bound)
	}
	b.portal, b.statement = p, *statement
	b.portal.prepared, b.statement.made = &b.statement, made
	st.portals[p.name] = &b.portal
}

func (st *statementStore) closePortal(name string) {
	delete(st.portals, name)
	if c := st.cursors.Get(name); c != nil {
		c.Close()
	}
}

// closeCursor is CLOSE.
func (st *statementStore) closeCursor(node *ast.CloseCursor) error {
	var err error
	switch {
	case node.Name == "":
		err = st.cursors.CloseAll()
	case st.portals[node.Name] == nil || st.cursors.Get(node.Name) != nil:
		err = st.cursors.Close(node.Name)
	}
	maps.DeleteFunc(st.portals, func(name string, _ *portal) bool {
		return (node.Name == "" || node.Name == name) && st.cursors.Get(name) == nil
	})
	return err
}

// fetchable returns the portal of a name if FETCH can read it, otherwise nil. A portal that is
// itself a FETCH could name itself.
func (st *statementStore) fetchable(name string) *portal {
	p := st.portals[name]
	if p == nil || p.prepared.stmt == nil {
		return nil
	}
	if _, fetches := p.prepared.stmt.Node.(*ast.Fetch); fetches || st.columns(p.prepared) == nil {
		return nil
	}
	return p
}

// columns are the columns that a statement returns, nil if none.
func (st *statementStore) columns(p *prepared) []Column {
	switch {
	case p.stmt == nil:
		return nil
	case p.program != nil:
		return p.program.Columns()
	}
	switch node := p.stmt.Node.(type) {
	case *ast.Show:
		return st.showColumns(node)
	case *ast.Explain:
		return explainColumns(node)
	case *ast.Fetch:
		if !node.Move {
			return st.cursorColumns(node.Name)
		}
	case *ast.Execute:
		if target, ok := st.prepared[node.Name]; ok && node.Name != "" {
			return st.columns(target)
		}
	}
	return nil
}

// cursorColumns returns the columns of a cursor or portal, nil if there is none.
func (st *statementStore) cursorColumns(name string) []Column {
	if c := st.cursors.Get(name); c != nil {
		return c.Columns
	}
	if p := st.fetchable(name); p != nil {
		return st.columns(p.prepared)
	}
	return nil
}

// showColumns are the columns of SHOW.
func (st *statementStore) showColumns(node *ast.Show) []Column {
	text := func(name string) Column { return Column{Name: name, Type: types.Text, TypMod: types.NoTypmod} }
	if strings.EqualFold(node.Name, "all") {
		return []Column{text("name"), text("setting"), text("description")}
	}
	name := node.Name
	if d, _ := st.settings.Define(name); d != nil {
		name = d.Name
	}
	return []Column{text(name)}
}

// listStatements is pg_prepared_statements, which leaves out the unnamed one.
func (st *statementStore) listStatements() (out []core.Statement) {
	for _, name := range slices.Sorted(maps.Keys(st.prepared)) {
		if p := st.prepared[name]; name != "" {
			out = append(out, core.Statement{Name: name, Text: p.source, Made: p.made, Params: p.params, Results: p.resultTypes(), FromSQL: p.fromSQL})
		}
	}
	return out
}

// listCursors is pg_cursors, which has the portals of the protocol too.
func (st *statementStore) listCursors() (out []core.Cursor) {
	for _, c := range st.cursors.All() {
		out = append(out, c.Cursor)
	}
	for name, p := range st.portals {
		if p.cursor == nil {
			out = append(out, core.Cursor{Name: name, Text: p.prepared.source, Made: p.prepared.made})
		}
	}
	slices.SortFunc(out, func(a, b core.Cursor) int { return cmp.Compare(a.Name, b.Name) })
	return out
}

// releaseSavepoints hands the portals of released savepoints to the depth that remains.
func (st *statementStore) releaseSavepoints(depth int) {
	for _, p := range st.portals {
		p.depth = min(p.depth, depth)
	}
}

// rollbackTo closes the portals that were made under more than depth savepoints.
func (st *statementStore) rollbackTo(depth int) {
	for name, p := range st.portals {
		if p.depth > depth {
			st.closePortal(name)
		}
	}
}

// endTransaction closes all portals, and the cursors that aren't held.
func (st *statementStore) endTransaction(committed bool) {
	clear(st.portals)
	st.unnamed.portal.params, st.unnamed.portal.rows = nil, nil
	st.cursors.End(committed)
}
