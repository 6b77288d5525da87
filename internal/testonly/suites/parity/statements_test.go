package parity_test

import (
	"database/sql"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
)

// schemaSQL creates what no program alters. Each of the two schemas has a type mood of its own.
const schemaSQL = `
	create sequence runs;
	create table ids (last int);
	create function next_id() returns int language sql as 'update ids set last = last + 1 returning last';
	insert into ids values (0);
	create table docs (id int default next_id(), note text, grid int[], body jsonb, data bytea, stamp timestamp);
	create table clock (at timestamptz, advanced bool[]);
	create type mood as enum ('sad', 'glad');
	create table moods (id int default next_id(), mood mood);
	create schema tenant;
	create type tenant.mood as enum ('glad', 'sad');
	create table tenant.moods (id int default next_id(), mood tenant.mood);
	create function attempt(code text) returns bigint language plpgsql as $$
	declare
		run bigint := nextval('runs'); -- counts the runs, also those that are rolled back
	begin
		if code <> '' then raise 'refused' using errcode = code; end if;
		return run;
	end $$;
	create procedure add_item(amount int, inout added timestamptz) language plpgsql as $$
	begin
		insert into items (n, at) values (amount, '2024-03-01 12:00Z') returning at into added;
	end $$;
	create table items ()`

// resetSQL undoes a program.
const resetSQL = `
	drop table items;
	create table items (id int default next_id(), code int unique, day date, n int, price real, at timestamptz);
	delete from docs; delete from clock; delete from moods; delete from tenant.moods;
	update ids set last = 0;
	select setval('runs', 1);
	insert into items (code, day, n, price, at) values (1, '2024-03-01', 1, 0.5, '2024-03-01 12:00Z'), (2, null, 2, null, null);
	insert into moods (mood) values ('sad');
	insert into tenant.moods (mood) values ('glad');
	insert into clock values ('2024-01-01', '{}')`

// storedSQL is an expression for everything that a program can store.
const storedSQL = `concat_ws(e'\n',
	'items ' || (select string_agg(t::text, ' ' order by id) from public.items t),
	'docs ' || (select string_agg(t::text, ' ' order by id) from public.docs t),
	'moods ' || (select string_agg(t::text, ' ' order by id) from public.moods t),
	'tenant.moods ' || (select string_agg(t::text, ' ' order by id) from tenant.moods t),
	'clock ' || (select advanced::text from public.clock),
	'runs ' || (select last_value from public.runs))`

// A shape says what a text consists of.
type shape int

const (
	dml     shape = iota // one SELECT, INSERT, UPDATE or DELETE
	utility              // one other command
	script               // several commands
)

// A statement is a text with the values that each of its parameters may get.
type statement struct {
	sql    string
	shape  shape
	params [][]any
}

// A subject is some statements, and the changes that affect them. A program has few subjects, so
// that it repeats its texts.
type subject struct {
	statements []statement
	// alteration changes a column. A program runs it at most once.
	alteration string
	// settings last until the end of a transaction.
	settings []string
	copies   []copyTarget
}

// A copyTarget is a column with the values that CopyFrom may send.
type copyTarget struct {
	table, column string
	values        []any
}

// nowSQL appends false if its 'now' dates from before its last run.
const nowSQL = "update clock set advanced = advanced || ('now' >= at), at = clock_timestamp()"

// largeText is the size from which the driver doesn't remember the text of an Exec without arguments.
const largeText = 64 << 10

func subjects() []subject {
	noon := time.Date(2024, 3, 1, 12, 30, 0, 0, time.UTC)
	var (
		times   = []any{noon, noon.In(time.FixedZone("", 13*3600)), "2024-03-01 12:30:00", sql.NullTime{Time: noon, Valid: true}, nil}
		numbers = []any{1, int64(2), "7", "3000000000", "3000000000", int64(3000000000), sql.NullInt64{Int64: 5, Valid: true}, "seven"}
		prices  = []any{0.1, 1234.56789012, "0.123456789", float32(2.5), 3}
		codes   = []any{1, 2, 3, 4, nil}
		notes   = []any{"it's", `a\b $1`, "", []byte("hi"), 5, nil}
		grids   = []any{"{{1,2},{3,4}}", "{1,NULL}", "[0:1]={5,6}", "{}", []int32{1, 2}, [][]int32{{1, 2}, {3, 4}}, nil}
		bodies  = []any{`{"a": 1}`, []byte(`[1]`), map[string]any{"b": true}, nil}
		blobs   = []any{[]byte{0, 255}, []byte{}, "hi", nil}
		moods   = []any{"sad", "glad", "sad", "glad", "bored"}
		// The server also uses most of these codes for a statement that is out of date.
		raised = []any{"", "", "", "", "42501", "42501", "42703", "42804", "42883", "42P01", "0A000", "26000", "22P02", "P0001"}
	)
	zones := []string{"set local time zone 'Asia/Tokyo'", "select set_config('TimeZone', 'America/Lima', true)"}
	with := func(sql string, params ...[]any) statement { return statement{sql, dml, params} }
	return []subject{
		{
			statements: []statement{
				with("insert into items (day) values ($1)", times),
				with("update items set day = $1 where code = $2 returning day", times, codes),
				with("select day from items order by id"),
				with("insert into items (day) values ('2024-03-01 12:30')"),
			},
			alteration: "alter table items alter day type timestamp",
			copies:     []copyTarget{{"items", "day", times}},
		},
		{
			statements: []statement{
				with("insert into items (n) values ($1)", numbers),
				with("select id, n from items where n = $1 order by id", numbers),
				with("insert into items (code, n) values (@code, @n)", codes, numbers),
			},
			alteration: "alter table items alter n type bigint",
			copies:     []copyTarget{{"items", "n", numbers}},
		},
		{
			statements: []statement{
				with("insert into items (code, price) values ($1, $2)", codes, prices),
				with("delete from items where code = $1 returning price", codes),
			},
			alteration: "alter table items alter price type double precision",
			copies:     []copyTarget{{"items", "price", prices}, {"items", "code", codes}},
		},
		{
			statements: []statement{
				with("select * from items order by id"),
				with("insert into items (code) values ($1) returning *", codes),
				with("select extra from items order by id"),
			},
			alteration: "alter table items add extra int default 7",
		},
		{
			statements: []statement{
				with("insert into moods (mood) values ($1)", moods),
				with("select id, mood from moods where mood = $1 order by id", moods),
				with("insert into moods (mood) values ('glad')"),
			},
			settings: []string{"set local search_path = tenant, public"},
			copies:   []copyTarget{{"moods", "mood", moods}},
		},
		{
			statements: []statement{
				with("insert into items (at) values ('2024-03-01 12:30')"),
				with("insert into items (at) values ($1) returning at, at::text", times),
				with("insert into docs (stamp) values ($1) returning stamp", times),
			},
			settings: zones,
			copies:   []copyTarget{{"items", "at", times}, {"docs", "stamp", times}},
		},
		{
			statements: []statement{
				with(nowSQL),
				with("select pg_advisory_xact_lock(42)"),
				with("select current_setting('transaction_isolation'), current_setting('transaction_read_only')"),
			},
		},
		{
			statements: []statement{
				with("insert into docs (note) values ($1) returning note", notes),
				with("insert into docs (grid) values ($1) returning grid", grids),
				with("insert into docs (body, data) values ($1, $2) returning body, data", bodies, blobs),
			},
			copies: []copyTarget{{"docs", "grid", grids}, {"docs", "grid", grids}, {"docs", "note", notes}, {"docs", "body", bodies}},
		},
		{
			statements: []statement{
				with("select attempt($1)", raised),
				with("insert into items (n) values (attempt($1))", raised),
				with("select attempt(case when last_value % 2 = 0 then '' else '42501' end) from runs"),
				with("select 6 / (3 - g) from generate_series(1, $1::int) g", codes),
			},
		},
		{
			statements: []statement{
				{"insert into items (n) values (8); update items set n = 9", script, nil},
				{twoReads, script, nil},
				{"insert into items (code) values ($1); update items set n = $2", script, [][]any{codes, codes}},
				{"create or replace function twice(int) returns int language sql as $$ select $1 * 2 $$", utility, nil},
				{"do $$ begin insert into items (n) values (4); end $$", utility, nil},
				with("insert into items (n) values (3) /* " + strings.Repeat("large", largeText/4) + " */"),
			},
		},
		{
			statements: []statement{
				{"call add_item($1, null)", utility, [][]any{codes}},
				{"call add_item(6, null)", utility, nil},
				{"explain (costs off) select 1", utility, nil},
				{"show time zone", utility, nil},
				{"fetch 1 from items_cursor", utility, nil},
			},
			settings: append(zones, "declare items_cursor cursor for select id, at from items order by id"),
		},
	}
}

// drawArgs returns a value for each parameter.
func (s statement) drawArgs(r *rand.Rand) (args []any) {
	for _, values := range s.params {
		args = append(args, pick(r, values))
	}
	if s.hasNamedArgs() {
		return []any{pgx.NamedArgs{"code": args[0], "n": args[1]}}
	}
	return args
}

// mayCommit reports whether the command runs code that may commit.
func (s statement) mayCommit() bool {
	return strings.HasPrefix(s.sql, "call ") || strings.HasPrefix(s.sql, "do ")
}

func (s statement) hasNamedArgs() bool { return strings.Contains(s.sql, "@code") }

func pick[T any](r *rand.Rand, from []T) T { return from[r.IntN(len(from))] }

// twoReads is the only script that a Query of database/sql accepts in every mode.
const twoReads = "select count(*) from items; select 2"
