package relay

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/simnode/hook"
)

//go:embed dump.sql
var prepareDump string

// dumped is what a Dump has found. The next one takes from it what it can't read without a wait.
type dumped struct {
	tables      map[uint32]hook.Contents // by OID
	definitions map[string]string        // the second part of each line of the schema, by the first
}

// dumpAttempts is how often a Dump begins. It begins again if the schema changes or a table is locked
// between its two round trips.
const dumpAttempts = 10

// Dump gives the committed state of a database, at one snapshot. It waits for no lock: a table that
// a session holds exclusively is as the last Dump has found it.
func (s *Server) Dump(ctx context.Context, database string) (dump hook.Dump, err error) {
	err = s.observe(ctx, database, func(conn *pgconn.PgConn) (err error) {
		for range dumpAttempts {
			if dump, err = s.observer.dump(ctx, conn, database); err == nil {
				return nil
			}
			if conn.Exec(ctx, "rollback").Close() != nil {
				_ = conn.Close(ctx) // its transaction would stay open
				return err
			}
			if !overtaken(err) {
				return err
			}
		}
		return err
	})
	return dump, err
}

var errReshaped = errors.New("a table has changed its columns")

// overtaken reports whether another session's lock or schema change may have caused an error.
func overtaken(err error) bool {
	pg, ok := errors.AsType[*pgconn.PgError](err)
	return errors.Is(err, errReshaped) || ok && slices.Contains([]string{"55P03", "42P01", "3F000", "XX000"}, pg.Code)
}

func (o *observer) dump(ctx context.Context, conn *pgconn.PgConn, database string) (hook.Dump, error) {
	catalog, err := conn.Exec(ctx, "begin read only; execute dump_tables; execute dump_schema").ReadAll()
	if err != nil {
		return hook.Dump{}, err
	}
	last, next := o.dumps[database], &dumped{tables: map[uint32]hook.Contents{}, definitions: map[string]string{}}
	if last == nil {
		last = new(dumped)
	}
	tables := tablesOf(catalog[1].Rows)
	var sql strings.Builder
	for _, t := range tables {
		if !t.locked {
			fmt.Fprintf(&sql, "select * from only %s;", t.quoted)
		}
	}
	results, err := conn.Exec(ctx, sql.String()+"commit").ReadAll()
	if err != nil {
		return hook.Dump{}, err
	}
	var dump hook.Dump
	for _, t := range tables {
		contents, known := last.tables[t.oid]
		switch {
		case t.locked && !known:
			return hook.Dump{}, fmt.Errorf("a session holds table %s exclusively, and no earlier Dump has its rows", t.Name)
		case !t.locked:
			if contents, err = contentsOf(t.Table, results[0]); err != nil {
				return hook.Dump{}, err
			}
			results = results[1:]
		}
		next.tables[t.oid], dump.Tables = contents, append(dump.Tables, contents)
	}
	for _, row := range catalog[2].Rows {
		name, definition := string(row[0]), string(row[1])
		if row[1] == nil {
			definition = last.definitions[name]
		}
		next.definitions[name], dump.Schema = definition, append(dump.Schema, name+definition)
	}
	slices.SortFunc(dump.Tables, func(a, b hook.Contents) int { return strings.Compare(a.Table.Name, b.Table.Name) })
	slices.Sort(dump.Schema)
	o.dumps[database] = next
	return dump, nil
}

// table is a table as the catalog describes it.
type table struct {
	*hook.Table
	oid    uint32
	quoted string // quoted is the table's name in SQL
	locked bool
}

// tablesOf reads the rows of dump_tables.
func tablesOf(rows [][][]byte) (tables []table) {
	for _, row := range rows {
		if oid := number(string(row[0])); len(tables) == 0 || tables[len(tables)-1].oid != oid {
			tables = append(tables, table{Table: &hook.Table{Name: string(row[1]), Columns: []hook.Column{}}, oid: oid, quoted: string(row[2]), locked: string(row[3]) == "t"})
		}
		if t := tables[len(tables)-1]; row[4] != nil {
			t.Columns = append(t.Columns, hook.Column{Name: string(row[4]), Key: string(row[5]) == "t"})
		}
	}
	return tables
}

func contentsOf(t *hook.Table, result *pgconn.Result) (hook.Contents, error) {
	contents := hook.Contents{Table: t}
	for _, row := range result.Rows {
		if len(row) != len(t.Columns) {
			return contents, errReshaped
		}
		values := make([]hook.Value, len(row))
		for i, text := range row {
			values[i] = hook.Value{Text: string(text), Null: text == nil}
		}
		contents.Rows = append(contents.Rows, values)
	}
	return contents, nil
}
