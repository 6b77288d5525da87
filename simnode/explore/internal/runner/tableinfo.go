package runner

import (
	"bytes"
	"context"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/anywriter/anywriter/simnode/explore/internal/record"
)

// tableInfo is what the catalog says about a table.
type tableInfo struct {
	identifier pgx.Identifier
	generated  []string // the columns that can't be set
	parents    []string // without their schemas
}

const (
	userSchemas = `n.nspname not in ('pg_catalog', 'information_schema') and n.nspname not like 'pg\_t%'`
	tablesQuery = `select n.nspname::text, c.relname::text,
		array(select a.attname::text from pg_attribute a where a.attrelid = c.oid and a.attgenerated <> ''),
		array(select p.relname::text from pg_inherits i join pg_class p on p.oid = i.inhparent where i.inhrelid = c.oid)
		from pg_class c join pg_namespace n on n.oid = c.relnamespace where c.relkind in ('r', 'p') and ` + userSchemas
)

// readTables returns the tables of a database by hook.Table.Name.
func readTables(ctx context.Context, conn *pgx.Conn) (map[string]tableInfo, error) {
	var schema, name string
	var generated, parents []string
	tables := map[string]tableInfo{}
	rows, _ := conn.Query(ctx, tablesQuery) // the rows have the error
	_, err := pgx.ForEachRow(rows, []any{&schema, &name, &generated, &parents}, func() error {
		tables[record.TableName(schema, name)] = tableInfo{pgx.Identifier{schema, name}, slices.Clone(generated), slices.Clone(parents)}
		return nil
	})
	return tables, err
}

var copyEscaper = strings.NewReplacer(`\`, `\\`, "\t", `\t`, "\n", `\n`, "\r", `\r`)

// insert copies each of some rows into the table once.
func (t tableInfo) insert(ctx context.Context, conn *pgx.Conn, rows []record.Row) error {
	if len(rows) == 0 {
		return nil
	}
	var lines bytes.Buffer
	for _, row := range rows {
		var fields []string
		for i, v := range row.Values {
			switch {
			case slices.Contains(t.generated, row.Table.Columns[i].Name):
			case v.Null:
				fields = append(fields, `\N`)
			default:
				fields = append(fields, copyEscaper.Replace(v.Text))
			}
		}
		lines.WriteString(strings.Join(fields, "\t") + "\n")
	}
	_, err := conn.PgConn().CopyFrom(ctx, &lines, "copy "+t.identifier.Sanitize()+" from stdin")
	return err
}
