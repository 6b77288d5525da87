package define

import (
	"cmp"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/define/relation"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/analyze"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/storedsql"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
)

var policyCommands = map[string]byte{"all": '*', "select": 'r', "insert": 'a', "update": 'w', "delete": 'd'}

// policy is CREATE POLICY and ALTER POLICY.
func (c *command) policy(n *ast.Policy) error {
	t, err := c.FindTable(n.Table)
	if err != nil {
		return err
	}
	if t.View != nil {
		return sqlerr.New("42809", "\"%s\" is not a table", t.Name)
	}
	if t, err = c.LockTable(t); err != nil {
		return err
	}
	all := slices.Clone(t.Policies)
	i, err := findPolicy(t, n.Name)
	if n.Verb == "CREATE" {
		if err == nil {
			return duplicatePolicy(t, n.Name)
		}
		i, all = len(all), append(all, catalog.Policy{Name: n.Name, Command: policyCommands[n.Command], Restrictive: n.Restrictive})
		all[i].OID, err = c.NextOID()
	}
	if err != nil {
		return err
	}
	p := &all[i]
	switch {
	case n.Check != "" && (p.Command == 'r' || p.Command == 'd'):
		return sqlerr.New("42601", "WITH CHECK cannot be applied to SELECT or DELETE")
	case n.Using != "" && p.Command == 'a':
		return sqlerr.New("42601", "only WITH CHECK expression allowed for INSERT")
	case len(n.Roles) > 0:
		if p.Roles, err = c.roleOIDs(n.Roles); err != nil {
			return err
		}
	}
	if err := cmp.Or(c.policyCondition(t, n.Using, &p.Using), c.policyCondition(t, n.Check, &p.Check)); err != nil {
		return err
	}
	return c.ChangeTable(t.OID, func(t *catalog.Table) { t.Policies = all })
}

func (c *command) policyCondition(t *catalog.Table, text string, to **catalog.View) error {
	if text == "" {
		return nil
	}
	m := c.DefinitionMeaning()
	m.User = ""
	e, err := analyze.ParseExpr(m, text)
	if err != nil {
		return err
	}
	if _, _, err = analyze.ConditionOver(m, e, t, analyze.InPolicy, "POLICY"); err == nil {
		*to, err = c.queryOver(t, text)
	}
	return sqlerr.Unplaced(err)
}

// queryOver keeps expressions over a table as a query, which survives renames as a view does.
func (c *command) queryOver(t *catalog.Table, targets ...string) (*catalog.View, error) {
	m := c.DefinitionMeaning()
	m.Path = m.Path.Lasting()
	return storedsql.BindQuery(m, "SELECT "+strings.Join(targets, ", ")+" FROM ONLY "+catalog.QuoteIdentifier(t.Schema)+"."+catalog.QuoteIdentifier(t.Name))
}

func findPolicy(t *catalog.Table, name string) (int, error) {
	i := slices.IndexFunc(t.Policies, func(p catalog.Policy) bool { return p.Name == name })
	if i < 0 {
		return 0, sqlerr.New("42704", "policy \"%s\" for table \"%s\" does not exist", name, t.Name)
	}
	return i, nil
}

func duplicatePolicy(t *catalog.Table, name string) error {
	return sqlerr.New("42710", "policy \"%s\" for table \"%s\" already exists", name, t.Name)
}

// namedPolicy finds a policy's table and its position there.
func (c *command) namedPolicy(o *ast.Object) (*catalog.Table, int, error) {
	t, err := c.FindTable(ast.TableName{Schema: o.Schema, Name: o.Name})
	if err != nil {
		return nil, 0, err
	}
	i, err := findPolicy(t, o.Part)
	return t, i, err
}

func (c *command) renamePolicy(n *ast.Rename) error {
	t, i, err := c.namedPolicy(&n.Object)
	if err != nil {
		return err
	}
	if _, err := findPolicy(t, n.To); err == nil {
		return duplicatePolicy(t, n.To)
	}
	return c.ChangeTable(t.OID, func(t *catalog.Table) {
		t.Policies = slices.Clone(t.Policies)
		t.Policies[i].Name = n.To
	})
}

func (c *command) policyObject(rel *catalog.Relation, p catalog.Policy) object {
	return object{
		oid: rel.OID, part: "policy " + p.Name, what: "policy " + p.Name + " on " + c.whole(rel).what, rank: p.OID,
		drop: func() error { return c.ChangeTable(rel.OID, relation.WithoutPolicy(p.Name)) },
	}
}

func (g *graph) policies(rel *catalog.Relation) {
	for _, p := range rel.Table.Policies {
		o := g.policyObject(rel, p)
		for _, q := range []*catalog.View{p.Using, p.Check} {
			if q == nil {
				continue
			}
			g.bound(o, q.SQL)
			for _, read := range q.Tables {
				g.add(read.OID, o, false)
			}
		}
	}
}
