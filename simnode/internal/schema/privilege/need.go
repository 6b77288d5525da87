package privilege

import (
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
)

// Need is a privilege that a statement needs. It is checked at each run, since memberships change
// while a prepared statement stays valid. One of Table, Function, Builtin, Sequence and Schema is set.
type Need struct {
	User     string // under a view, its owner
	Rights   string // any of them will do
	Table    *catalog.Table
	Function *catalog.Function
	Builtin  *pgdata.Proc
	Sequence uint32
	Schema   string
	// Columns are those of Table that the statement uses. With IfUsed, nothing is needed if there are none.
	Columns []string
	IfUsed  bool
	// Policies asks for no right. It says that row-level security applies to Table.
	Policies bool
}

// Use adds a column. A nil need ignores it.
func (n *Need) Use(column string) {
	if n != nil && !slices.Contains(n.Columns, column) {
		n.Columns = append(n.Columns, column)
	}
}

// Needs are those of one statement.
type Needs []*Need

// Check returns 42501 for the first need that isn't met.
func (all Needs) Check(r catalog.Reader) error {
	for _, n := range all {
		if err := n.Check(r); err != nil {
			return err
		}
	}
	return nil
}

// CheckPolicies returns 42501 if policies apply while the setting row_security is off.
func (all Needs) CheckPolicies(setting func(name string) (string, bool)) error {
	if i := slices.IndexFunc(all, func(n *Need) bool { return n.Policies }); i >= 0 && setting != nil {
		if value, _ := setting("row_security"); value == "off" {
			return sqlerr.New("42501", "query would be affected by row-level security policy for table \"%s\"", all[i].Table.Name)
		}
	}
	return nil
}

// Check returns 42501 unless the need is met.
func (n *Need) Check(r catalog.Reader) error {
	u := Of(r, n.User)
	switch {
	case u == nil || n.Policies || n.IfUsed && n.Columns == nil:
		return nil
	case n.Table != nil:
		return u.RequireColumns(n.Table, n.Rights, n.Columns)
	case n.Function != nil:
		return u.Require(OnFunction(n.Function), n.Rights)
	case n.Builtin != nil:
		return u.Require(OnBuiltin(r, n.Builtin), n.Rights)
	case n.Schema != "":
		return u.RequireSchema(n.Schema, n.Rights)
	}
	if rel, ok := r.RelationByOID(n.Sequence); ok && rel.Sequence != nil {
		return u.Require(On(r, rel), n.Rights)
	}
	return nil
}
