package runner

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/anywriter/anywriter/internal/friend"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/hook"
	"github.com/anywriter/anywriter/simnode/internal/cache/mvcc"
)

// Snapshot is the rows and sequence values of a database. Restoring it by SQL leaves the sessions of
// a service and their prepared statements valid. A Snapshot is immutable, and shares the rows that it
// hasn't changed with the Snapshot from which it was derived.
type Snapshot struct {
	base      *snapshotBase
	changes   record.Delta
	sequences sequenceValues
	// orders has the order of the rows. A second one places the rows that History.Without brings back.
	orders []mvcc.SavedOrder
}

// snapshotBase is a dump, with what is needed to write it back.
type snapshotBase struct {
	rows record.Delta
	// contents has the rows of each table in the order of a scan.
	contents map[string]hook.Contents
	tables   map[string]tableInfo
	// triggers has those that restore can't turn off, each as "name on table".
	triggers []string
}

// sequenceValues has the state of each sequence, by its name as an SQL identifier.
type sequenceValues map[string]sequenceValue

type sequenceValue struct {
	last     int64
	isCalled bool
}

func takeSnapshot(ctx context.Context, sim *simnode.Sim, conn *pgx.Conn, dump hook.Dump) (*Snapshot, error) {
	order, err := friend.Of(sim).SaveRowOrder(ctx, sim, nil)
	if err != nil {
		return nil, err
	}
	s := &Snapshot{orders: []mvcc.SavedOrder{order}, base: &snapshotBase{rows: record.Dumped(dump), contents: map[string]hook.Contents{}}}
	for _, c := range dump.Tables {
		s.base.contents[c.Table.Name] = c
	}
	if s.base.tables, err = readTables(ctx, conn); err != nil {
		return nil, err
	}
	triggers, _ := conn.Query(ctx, replicaTriggersQuery) // CollectRows returns the error
	if s.base.triggers, err = pgx.CollectRows(triggers, pgx.RowTo[string]); err != nil {
		return nil, err
	}
	list, _ := conn.Query(ctx, `select c.oid::regclass::text from pg_class c join pg_namespace n on n.oid = c.relnamespace
		where c.relkind = 'S' and `+userSchemas) // CollectRows returns the error
	names, err := pgx.CollectRows(list, pgx.RowTo[string])
	if err != nil {
		return nil, err
	}
	s.sequences, err = readSequences(ctx, conn, names)
	return s, err
}

func readSequences(ctx context.Context, conn *pgx.Conn, names []string) (sequenceValues, error) {
	var sql strings.Builder
	for _, name := range names {
		sql.WriteString("select last_value, is_called from " + name + ";")
	}
	results, err := conn.PgConn().Exec(ctx, sql.String()).ReadAll()
	if err != nil {
		return nil, err
	}
	values := sequenceValues{}
	for i, name := range names {
		row := results[i].Rows[0]
		last, _ := strconv.ParseInt(string(row[0]), 10, 64) // it is a bigint
		values[name] = sequenceValue{last, string(row[1]) == "t"}
	}
	return values, nil
}

// Rows returns all rows. Its cost follows the size of the database.
func (s *Snapshot) Rows() record.Delta {
	rows := maps.Clone(s.base.rows)
	rows.Merge(s.changes, 1)
	return rows
}

// replicaTriggersQuery finds the triggers that fire in the role replica, on INSERT (bit 4) or DELETE (bit 8).
const replicaTriggersQuery = `select tgname::text || ' on ' || tgrelid::regclass::text from pg_trigger
	where tgenabled in ('A', 'R') and tgtype::int & 12 <> 0 order by 1`

// TriggerWarning names the triggers that fire while the Snapshot is restored, or is "".
func (s *Snapshot) TriggerWarning() string {
	if len(s.base.triggers) == 0 {
		return ""
	}
	return "Triggers with ENABLE ALWAYS or ENABLE REPLICA also fire when rows are reset between runs. " +
		"For Explore, use ALTER TABLE with a plain ENABLE TRIGGER, or DISABLE TRIGGER, for: " + strings.Join(s.base.triggers, ", ")
}

// NextValue returns the value that a sequence gives out next.
func (s *Snapshot) NextValue(sequence string, increment int64) int64 {
	v := s.sequences[sequence]
	if v.isCalled {
		return v.last + increment
	}
	return v.last
}

// WithNextValues returns a Snapshot in which some sequences continue with other values.
func (s *Snapshot) WithNextValues(next map[string]int64) *Snapshot {
	moved := *s
	moved.sequences = maps.Clone(s.sequences)
	for name, value := range next {
		moved.sequences[name] = sequenceValue{last: value}
	}
	return &moved
}

// maxRowsByKey is the number of rows of a table from which it is quicker to replace all of them.
const maxRowsByKey = 500

// restore removes a surplus of rows from a database, and sets all sequences. With byKey it replaces only
// the rows that differ. That needs the simulated storage, whose order can be restored, so that each run reads
// the rows in the same order. After an error conn may be in a transaction.
func (s *Snapshot) restore(ctx context.Context, conn *pgx.Conn, surplus record.Delta, byKey bool) error {
	differing := map[string][]record.Row{}
	for _, row := range surplus {
		if _, ok := s.base.tables[row.Table.Name]; ok {
			differing[row.Table.Name] = append(differing[row.Table.Name], row)
		}
	}
	// The role replica turns triggers and foreign keys off.
	const begin = "begin; set local session_replication_role = replica; set local standard_conforming_strings = on;"
	var end strings.Builder
	deletions, missing := begin, map[string][]record.Row{}
	for name, rows := range differing {
		table := s.base.tables[name]
		from := "delete from only " + table.identifier.Sanitize()
		if table.lackingIdentity != "" {
			alter := "alter table " + table.identifier.Sanitize() + " replica identity "
			deletions += alter + "full;"
			end.WriteString(alter + table.lackingIdentity + ";")
		}
		if !byKey || rows[0].Key() == "" || len(rows) > maxRowsByKey {
			deletions, missing[name] = deletions+from+";", s.rowsOf(name)
			continue
		}
		for _, row := range rows {
			deletions += from + " where " + keyCondition(row) + ";"
			if row.Count < 0 {
				missing[name] = append(missing[name], row)
			}
		}
	}
	if _, err := conn.Exec(ctx, deletions); err != nil {
		return err
	}
	for name, rows := range missing {
		if err := s.base.tables[name].insert(ctx, conn, rows); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(s.sequences)) {
		fmt.Fprintf(&end, "select setval(%s, %d, %t);", quoteLiteral(name), s.sequences[name].last, s.sequences[name].isCalled)
	}
	_, err := conn.Exec(ctx, end.String()+"commit")
	return err
}

// rowsOf returns each row of a table: those of the base in their order, and then the new ones.
func (s *Snapshot) rowsOf(table string) (rows []record.Row) {
	changes, contents := maps.Clone(s.changes), s.base.contents[table]
	for _, values := range contents.Rows {
		if changes.Count(contents.Table, values) < 0 {
			changes.Add(contents.Table, values, 1)
		} else {
			rows = append(rows, record.Row{Table: contents.Table, Values: values})
		}
	}
	for _, row := range changes.Sorted() {
		if row.Table.Name == table && row.Count > 0 {
			rows = append(rows, slices.Repeat([]record.Row{row}, row.Count)...)
		}
	}
	return rows
}

func keyCondition(row record.Row) string {
	var conditions []string
	for i, c := range row.Table.Columns {
		if c.Key {
			conditions = append(conditions, pgx.Identifier{c.Name}.Sanitize()+" = "+quoteLiteral(row.Values[i].Text))
		}
	}
	return strings.Join(conditions, " and ")
}

func quoteLiteral(text string) string { return "'" + strings.ReplaceAll(text, "'", "''") + "'" }

// tableInfo is what the catalog says about a table.
type tableInfo struct {
	identifier pgx.Identifier
	generated  []string // the columns that can't be set
	parents    []string // without their schemas
	// lackingIdentity is the table's REPLICA IDENTITY if a publication refuses deletions with that, and otherwise "".
	lackingIdentity string
}

const (
	userSchemas = `n.nspname not in ('pg_catalog', 'information_schema') and n.nspname not like 'pg\_t%'`
	tablesQuery = `select n.nspname::text, c.relname::text,
		array(select a.attname::text from pg_attribute a where a.attrelid = c.oid and a.attgenerated <> ''),
		array(select p.relname::text from pg_inherits i join pg_class p on p.oid = i.inhparent where i.inhrelid = c.oid),
		case when not exists (select from pg_publication where pubdelete) then ''
			when c.relreplident = 'n' then 'nothing'
			when c.relreplident = 'd' and not exists (select from pg_index where indrelid = c.oid and indisprimary and indimmediate) then 'default'
			else '' end
		from pg_class c join pg_namespace n on n.oid = c.relnamespace where c.relkind in ('r', 'p') and ` + userSchemas
)

// readTables returns the tables of a database by hook.Table.Name.
func readTables(ctx context.Context, conn *pgx.Conn) (map[string]tableInfo, error) {
	var schema, name, lackingIdentity string
	var generated, parents []string
	tables := map[string]tableInfo{}
	rows, _ := conn.Query(ctx, tablesQuery) // the rows have the error
	_, err := pgx.ForEachRow(rows, []any{&schema, &name, &generated, &parents, &lackingIdentity}, func() error {
		tables[record.TableName(schema, name)] = tableInfo{pgx.Identifier{schema, name}, slices.Clone(generated), slices.Clone(parents), lackingIdentity}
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
	_, err := conn.PgConn().CopyFrom(ctx, &lines, "copy "+t.identifier.Sanitize()+t.columnList(rows[0].Table.Columns)+" from stdin")
	return err
}

// columnList returns the list of the columns that COPY sets, or "" if there are none.
func (t tableInfo) columnList(columns []hook.Column) string {
	var names []string
	for _, c := range columns {
		if !slices.Contains(t.generated, c.Name) {
			names = append(names, pgx.Identifier{c.Name}.Sanitize())
		}
	}
	if names == nil {
		return ""
	}
	return " (" + strings.Join(names, ", ") + ")"
}
