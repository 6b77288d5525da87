package sql_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
)

const skewSchema = `create table flags (n int);
	create table items (id int primary key, name text, n int unique deferrable);
	create index on items (lower(name)) where n > 0;
	insert into items select i, 'Item ' || i, i from generate_series(1, 5) i;
	create table uses (item int references items);
	create table days (day int, n int) partition by list (day);
	create table mondays partition of days for values in (1);
	create table other_days partition of days default;
	insert into days values (2, 0);
	create table base (n int);
	create table heir () inherits (base);
	create materialized view totals as select count(*) from flags;
	create function count_items() returns bigint language sql as 'select count(*) from items'`

// undone runs a statement and undoes it. The transaction learns whether it has failed.
func undone(sql string) string {
	return "do $$ begin " + sql + "; raise 'undo'; exception when others then null; end $$"
}

// One transaction reads and sets a flag. The other sees no flag and changes what the first has
// read. No serial order explains both, so the second COMMIT fails, whichever it is.
func TestSerializableFindsEveryKindOfRead(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	const many = "insert into items select generate_series(100, 1300)"
	for name, c := range map[string]struct{ read, write string }{
		"maximum":          {"select max(id) from items", "insert into items values (9)"},
		"partial index":    {"select from items where lower(name) = 'x' and n > 0", "update items set name = 'X' where id = 1"},
		"null":             {"select from items where n is null", "insert into items values (9)"},
		"new key":          {"select from items where id = 9", "update items set id = 9 where id = 1"},
		"function":         {"select count_items()", "delete from items where id = 1"},
		"cursor":           {"declare c cursor for table items; fetch all c", "delete from items where id = 1"},
		"partition":        {"table mondays", "update days set day = 1"},
		"partitioned":      {"table days", "insert into mondays values (1, 1)"},
		"inherited":        {"table base", "insert into heir values (1)"},
		"parts":            {"select from items where id = 700", many},
		"reads in parts":   {"select (select n from items where id = i) from generate_series(1, 3000) i", "insert into items values (2500)"},
		"truncate":         {"table items", "truncate items cascade"},
		"truncated part":   {"table days", "truncate other_days"},
		"refresh":          {"table totals", "refresh materialized view totals"},
		"undone, truncate": {"savepoint s; table items; rollback to s", "truncate items cascade"},
		"undone, index":    {"savepoint s; select from items where lower(name) = 'x' and n > 0; rollback to s", "alter table items drop constraint items_n_key; insert into items values (9, 'x', 9)"},
		"missing parent":   {undone("insert into uses values (9)"), "insert into items values (9)"},
		"present parent":   {undone("insert into uses values (1)"), "delete from items where id = 1"},
		"missing child":    {undone("delete from items where id = 1"), "insert into uses values (1)"},
		"taken key":        {undone("insert into items values (1)"), "delete from items where id = 1"},
		"free key":         {undone("insert into items values (9)"), "insert into items values (9)"},
		"deferrable key":   {undone("insert into items values (9, '', 1)"), "delete from items where id = 1"},
	} {
		t.Run(name, func(t *testing.T) {
			reader, writer := c.read+"; insert into flags values (1)", "table flags; "+c.write
			for _, order := range [][2]string{{reader, writer}, {writer, reader}} {
				simbed.Apart(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
					first, second := simbed.Connect(t, sim, 1), simbed.Connect(t, sim, 2)
					simbed.Exec(t, first, skewSchema)
					simbed.Exec(t, first, "begin isolation level serializable; "+order[0])
					simbed.Exec(t, second, "begin isolation level serializable; "+order[1])
					simbed.Exec(t, first, "commit")
					_, err := second.Exec(t.Context(), "commit")
					require.Equal(t, "40001", simbed.SQLState(err), order[1])
				})
			}
		})
	}
}
