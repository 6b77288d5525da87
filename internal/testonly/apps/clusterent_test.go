package apps_test

import (
	"context"
	"database/sql"
	"testing"

	"entgo.io/ent/dialect"
	entsql "entgo.io/ent/dialect/sql"
	"entgo.io/ent/dialect/sql/schema"
	"entgo.io/ent/dialect/sql/sqlgraph"
	"entgo.io/ent/schema/field"
)

// entTables returns what ent generates from a schema of two types with an edge.
func entTables() []*schema.Table {
	kindsID := &schema.Column{Name: "id", Type: field.TypeInt, Increment: true}
	kinds := &schema.Table{
		Name:       "kinds",
		Columns:    []*schema.Column{kindsID, {Name: "name", Type: field.TypeString, Unique: true}},
		PrimaryKey: []*schema.Column{kindsID},
	}
	id := &schema.Column{Name: "id", Type: field.TypeInt, Increment: true}
	number := &schema.Column{Name: "number", Type: field.TypeInt}
	edge := &schema.Column{Name: "kind_entries", Type: field.TypeInt, Nullable: true}
	entries := &schema.Table{
		Name: "entries",
		Columns: []*schema.Column{
			id, number, edge,
			{Name: "state", Type: field.TypeEnum, Enums: []string{"new", "done"}, Default: "new"},
			{Name: "extra", Type: field.TypeJSON, Nullable: true},
			{Name: "changed_at", Type: field.TypeTime, Nullable: true},
		},
		PrimaryKey: []*schema.Column{id},
		ForeignKeys: []*schema.ForeignKey{{
			Symbol: "entries_kinds_entries", Columns: []*schema.Column{edge},
			RefTable: kinds, RefColumns: []*schema.Column{kindsID}, OnDelete: schema.SetNull,
		}},
		Indexes: []*schema.Index{{Name: "entry_number", Columns: []*schema.Column{number}}},
	}
	return []*schema.Table{kinds, entries}
}

// entTx runs in a transaction what ent runs on a driver.
type entTx struct {
	dialect.Driver
	tx dialect.Tx
}

func (t entTx) Tx(context.Context) (dialect.Tx, error) { return dialect.NopTx(t), nil }

func (t entTx) Exec(ctx context.Context, query string, args, v any) error {
	return t.tx.Exec(ctx, query, args, v)
}

func (t entTx) Query(ctx context.Context, query string, args, v any) error {
	return t.tx.Query(ctx, query, args, v)
}

// ent's generated code is left out: what it calls stands here.
func TestEntOnCluster(t *testing.T) {
	onCluster(t, func(_ *testing.T, db *sql.DB) app {
		drv := entsql.OpenDB(dialect.Postgres, db)
		return app{
			migrate: func(ctx context.Context, db *sql.DB) error {
				m, err := schema.NewMigrate(entsql.OpenDB(dialect.Postgres, db))
				if err != nil {
					return err
				}
				return m.Create(ctx, entTables()...)
			},
			insert: func(ctx context.Context, number int) error {
				tx, err := drv.Tx(ctx)
				if err != nil {
					return err
				}
				defer tx.Rollback()
				spec := sqlgraph.NewCreateSpec("entries", sqlgraph.NewFieldSpec("id", field.TypeInt))
				spec.SetField("number", field.TypeInt, number)
				spec.SetField("extra", field.TypeJSON, []byte(`{"a": [1]}`))
				if err := sqlgraph.CreateNode(ctx, entTx{drv, tx}, spec); err != nil {
					return err
				}
				return tx.Commit()
			},
			numbers: func(ctx context.Context) (out []int, err error) {
				spec := sqlgraph.NewQuerySpec("entries", []string{"id", "number"}, sqlgraph.NewFieldSpec("id", field.TypeInt))
				spec.Predicate = entsql.FieldEQ("state", "new")
				spec.ScanValues = func([]string) ([]any, error) { return []any{new(sql.NullInt64), new(sql.NullInt64)}, nil }
				spec.Assign = func(_ []string, values []any) error {
					out = append(out, int(values[1].(*sql.NullInt64).Int64))
					return nil
				}
				err = sqlgraph.QueryNodes(ctx, drv, spec)
				return out, err
			},
		}
	})
}
