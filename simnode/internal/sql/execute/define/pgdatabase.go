package define

import (
	"context"
	"fmt"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/cache/mvcc"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/dml"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/analyze"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// databaseColumns are the columns of pg_database that UPDATE can set, as libraries for tests do in
// place of ALTER DATABASE.
var databaseColumns = map[string]struct{ option, typeName string }{
	"datistemplate": {catalog.OptionTemplate, "bool"},
	"datallowconn":  {catalog.OptionConnections, "bool"},
	"datconnlimit":  {catalog.OptionLimit, "int4"},
}

// databaseUpdate is the program of UPDATE pg_database: a query for the name of each database and its
// new values.
type databaseUpdate struct {
	*dml.Program
	columns []string
}

// updatesDatabases reports whether the target of an UPDATE is pg_database.
func updatesDatabases(env *dml.Env, tx *mvcc.Txn, n *ast.Update) bool {
	if n.Table.Name != "pg_database" {
		return false
	}
	t, _ := analyze.FindTable(env.Meaning(tx), n.Table)
	return t == catalog.SystemTableIn(tx, "pg_database")
}

func prepareDatabaseUpdate(env *dml.Env, tx *mvcc.Txn, n *ast.Update, used int, params []types.OID) (_ Program, err error) {
	if n.With != nil || n.From != nil || n.Returning != nil {
		return nil, sqlerr.Unsupported("UPDATE of pg_database with WITH, FROM or RETURNING")
	}
	u, q := databaseUpdate{}, &ast.Select{
		Targets: []ast.Target{{Expr: &ast.ColumnRef{Name: "datname"}}},
		From:    []ast.FromItem{&ast.FromTable{Table: n.Table, Alias: ast.Alias{Name: n.Alias}}}, Where: n.Where,
	}
	for _, set := range n.Set {
		name := set.Columns[0].Name
		column, ok := databaseColumns[name]
		if !ok || len(set.Columns) > 1 {
			return nil, sqlerr.Unsupported("this UPDATE of pg_database." + name)
		}
		u.columns = append(u.columns, name)
		q.Targets = append(q.Targets, ast.Target{Expr: &ast.Cast{Arg: set.Value, Type: ast.TypeName{Schema: catalog.SchemaCatalog, Name: column.typeName}}})
	}
	if u.Program, err = dml.Prepare(env, tx, ast.Statement{Node: q, Kind: ast.KindSelect, Params: used}, params); err != nil {
		return nil, err
	}
	return u, nil
}

func (databaseUpdate) Columns() []dml.Column { return nil }
func (databaseUpdate) ReadOnly() bool        { return false }

func (u databaseUpdate) Run(ctx context.Context, env *dml.Env, tx *mvcc.Txn, params []types.Datum, _ func(types.Row) error) (string, error) {
	c := &command{Ctx: ctx, Env: env, Tx: tx}
	if c.User() != nil {
		return "", sqlerr.New("42501", "permission denied for table pg_database")
	}
	var rows []types.Row
	mark := tx.Savepoint()
	_, err := u.Program.Run(ctx, env, tx, params, func(row types.Row) error {
		rows = append(rows, row)
		return nil
	})
	for i := 0; err == nil && i < len(rows); i++ {
		err = u.store(c, rows[i])
	}
	if err != nil {
		tx.RollbackTo(mark)
		return "", err
	}
	tx.NextCommand()
	return fmt.Sprint("UPDATE ", len(rows)), nil
}

func (u databaseUpdate) store(c *command, row types.Row) error {
	e, err := catalog.FindDatabase(c.Tx, row[0].(string))
	if err != nil {
		return err
	}
	for i, name := range u.columns {
		if row[i+1] == nil {
			return sqlerr.New("23502", "null value in column \"%s\" of relation \"pg_database\" violates not-null constraint", name)
		}
		e.Options = catalog.SetOption(e.Options, fmt.Sprint(databaseColumns[name].option, "=", row[i+1]))
	}
	return c.storeEntry(e)
}
