package simnode_test

import (
	"context"
	"fmt"
	"maps"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/simsupport/migration"
	"github.com/anywriter/anywriter/internal/simsupport/sqlfile"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/hook"
)

const (
	queryFixture = `create type e as enum ('a'); create table parent (id int primary key);
		create table child (id int references parent deferrable initially deferred)`
	addsValue  = "alter type e add value 'b';\n"
	usesValue  = "insert into log (v) values ('b'::e);\n"
	logsLastID = "insert into log (v) select max(n) from log"
	locksLog   = "lock table log;\ninsert into log (v) values ('locked');\n"
)

// loadOver loads files over queryFixture, and returns the summary and the values of the table log.
func loadOver(t *testing.T, url string, f files) (summary, values string, err error) {
	queryURL(t, url, queryFixture)
	plan, err := migration.Read(f.fs(), "")
	require.NoError(t, err)
	err = sqlfile.Run(t.Context(), url, plan)
	return plan.Summary(), logged(t, url), err
}

func inDbmate(sql string) files { return files{"1_a.sql": "-- migrate:up transaction:false\n" + sql} }

// Each tool sends the statements as one query, outside any transaction of its own.
var oneQuery = map[string]func(sql string) files{
	"dbmate":              inDbmate,
	"dbmate after COMMIT": func(sql string) files { return files{"1_a.sql": "-- migrate:up\ncommit;\n" + sql} },
	"sqlx":                func(sql string) files { return files{"1_a.sql": "-- no-transaction\n" + sql} },
	"Diesel": func(sql string) files {
		return files{"2025-01-01-120000_a/up.sql": sql, "2025-01-01-120000_a/metadata.toml": "run_in_transaction = false"}
	},
	"goose in a block": func(sql string) files {
		return files{"1_a.sql": "-- +goose NO TRANSACTION\n-- +goose Up\n-- +goose StatementBegin\n" + sql + "-- +goose StatementEnd\n"}
	},
	"goose in a line": func(sql string) files {
		return files{"1_a.sql": "-- +goose NO TRANSACTION\n-- +goose Up\n" + strings.ReplaceAll(sql, "\n", " ")}
	},
	"sql-migrate": func(sql string) files {
		return files{"1_a.sql": "-- +migrate Up notransaction\n-- +migrate StatementBegin\n" + sql + "-- +migrate StatementEnd\n"}
	},
	"golang-migrate after COMMIT": func(sql string) files { return files{"1_a.up.sql": "begin;\ncommit;\n" + sql} },
	"Postgrator after COMMIT":     func(sql string) files { return files{"1.do.a.sql": "commit;\n" + sql} },
	"tern after COMMIT":           func(sql string) files { return files{"1_a.sql": "commit;\n" + sql, "tern.conf": ""} },
	"Drizzle after COMMIT": func(sql string) files {
		return files{"0000_a.sql": "commit;--> statement-breakpoint\n" + sql, "meta/_journal.json": `{"entries": [{"tag": "0000_a"}]}`}
	},
	"Atlas with a delimiter": func(sql string) files {
		return files{"1_a.sql": "-- atlas:delimiter //\n-- atlas:txmode none\n\n" + sql + "//\n", "atlas.sum": ""}
	},
}

func TestOneQueryOfAToolIsOneTransaction(t *testing.T) {
	for name, write := range oneQuery {
		tool, _, _ := strings.Cut(name, " ")
		t.Run(name+"/a new enum value", func(t *testing.T) {
			summary, values, err := loadOver(t, startWithLog(t), write(addsValue+usesValue))
			require.NoError(t, err)
			require.Equal(t, "b", values)
			require.Regexp(t, `\.sql:\d .*55P04.*, so `+tool+` would refuse the file: \w`, summary)
		})
		t.Run(name+"/a lock", func(t *testing.T) {
			summary, values, err := loadOver(t, startWithLog(t), write(locksLog))
			require.NoError(t, err)
			require.Equal(t, "locked", values)
			require.NotContains(t, summary, "in one query")
			require.Equal(t, name == "dbmate after COMMIT", strings.Contains(summary, "refuse"), "only dbmate refuses the COMMIT itself: %s", summary)
		})
	}
}

func TestSeparateQueriesAreSeparateTransactions(t *testing.T) {
	for name, write := range map[string]func(sql string) files{
		"goose":       func(sql string) files { return files{"1_a.sql": "-- +goose NO TRANSACTION\n-- +goose Up\n" + sql} },
		"sql-migrate": func(sql string) files { return files{"1_a.sql": "-- +migrate Up notransaction\n" + sql} },
		"tern":        func(sql string) files { return files{"1_a.sql": "---- tern: disable-tx ----\n" + sql} },
		"Atlas":       func(sql string) files { return files{"1_a.sql": "-- atlas:txmode none\n\n" + sql, "atlas.sum": ""} },
		"plain SQL":   func(sql string) files { return files{"a.sql": sql} },
		"two queries of goose": func(sql string) files {
			return files{"1_a.sql": "-- +goose NO TRANSACTION\n-- +goose Up\n" + strings.ReplaceAll(sql, "\n", " select 1;\n")}
		},
	} {
		t.Run(name, func(t *testing.T) {
			summary, values, err := loadOver(t, startWithLog(t), write(addsValue+usesValue))
			require.NoError(t, err)
			require.Equal(t, "b", values)
			require.NotContains(t, summary, "refuse")
		})
	}
}

func TestDrizzleRunsAllFilesInOneTransaction(t *testing.T) {
	const concurrently = "create index concurrently on log (v);"
	for name, test := range map[string]struct{ a, b, c, values, refusal string }{
		"a new enum value":      {logs("a"), addsValue, usesValue, "", `(?s)^2_c.sql:1: .*55P04.*Drizzle runs all pending migrations in one transaction`},
		"a mistake":             {logs("a"), logs("b"), "select 1 / 0", "", `^2_c.sql:1: .*22012`},
		"a deferred key":        {"insert into child values (1)", "insert into parent values (1)", logs("c"), "c", ""},
		"a file that commits":   {addsValue + "--> statement-breakpoint\ncommit;", usesValue, logs("c"), "b,c", ""},
		"nothing begins anew":   {"commit;", addsValue, usesValue, "b", ""},
		"a file that can't fit": {addsValue, concurrently, usesValue, "b", ""},
	} {
		t.Run(name, func(t *testing.T) {
			_, values, err := loadOver(t, startWithLog(t), files{
				"0_a.sql": test.a, "1_b.sql": test.b, "2_c.sql": test.c,
				"meta/_journal.json": `{"entries": [{"tag": "0_a"}, {"tag": "1_b"}, {"tag": "2_c"}]}`,
			})
			if test.refusal == "" {
				require.NoError(t, err)
			} else {
				require.Regexp(t, test.refusal, err)
			}
			require.Equal(t, test.values, values)
		})
	}
}

// queryCase is a file that dbmate sends as one query.
type queryCase struct {
	sql, values string
	// refusedAt is the place in the warning if PostgreSQL refuses the query.
	refusedAt string
}

var queryCases = map[string]queryCase{
	"an unused enum value":    {addsValue + logs("b"), "b", ""},
	"a committed enum value":  {addsValue + "commit;\n" + usesValue, "b", ""},
	"an enum value's block":   {"begin;\n" + addsValue + "commit;\n" + usesValue, "b", ""},
	"a deferred key":          {"insert into child values (1);\ninsert into parent values (1);\n" + logs("a"), "a", ""},
	"SET LOCAL":               {"set local my.v = 'a';\ninsert into log (v) values (current_setting('my.v'))", "a", ""},
	"a table until COMMIT":    {"create temp table x on commit drop as select 'a' v;\ninsert into log (v) table x", "a", ""},
	"an isolation level":      {"set transaction isolation level serializable;\ninsert into log (v) values (current_setting('transaction_isolation'))", "serializable", ""},
	"a lock before a level":   {"lock table log;\nset transaction isolation level serializable;\n" + logs("a"), "a", ""},
	"a lock before BEGIN":     {locksLog + "begin;\n" + logs("a") + ";\ncommit;\n" + locksLog, "locked,a,locked", ""},
	"a lock and an enum":      {locksLog + addsValue + usesValue + locksLog, "locked,b,locked", ":5 "},
	"no gap in a sequence":    {logs("a") + ";\n" + addsValue + usesValue + logsLastID, "a,b,2", ":4 "},
	"an enum value in DO":     {"do $$ begin " + addsValue + " end $$;\n" + usesValue, "b", ":4 "},
	"an enum value in BEGIN":  {addsValue + "begin;\n" + usesValue + "commit;", "b", ":4 "},
	"pending triggers":        {"insert into parent values (1);\ninsert into child values (1);\nalter table child add v int;\n" + logs("a"), "a", ":4 "},
	"a late isolation level":  {logs("a") + ";\nset transaction isolation level serializable;\n" + logs("b"), "a,b", ":3 "},
	"a block that commits":    {logs("a") + ";\ndo $$ begin commit; end $$;\n" + logs("b"), "a,b", ":3 "},
	"a concurrent index":      {locksLog + "create index concurrently on log (v);\n" + logs("a"), "locked,a", ":4 "},
	"a read-only transaction": {"set transaction read only;\n" + logs("a"), "a", ":3 "},
	"no gap after a block that commits": {
		logs("a") + ";\ndo $$ begin " + logs("b") + "; commit; end $$;\n" + logsLastID, "a,b,2", ":3 ",
	},
	"no gap after an enum value in a block": {
		addsValue + "do $$ begin " + logs("a") + ";" + usesValue + "end $$;\n" + logsLastID, "a,b,2", ":3 ",
	},
	"no gap after an enum value in a row": {
		addsValue + "insert into log (v) select x::e from unnest('{a,b}'::text[]) x;\n" + logsLastID, "a,b,2", ":3 ",
	},
	"no gap in a new sequence": {
		"create schema \"S 1\"; create sequence \"S 1\".s; alter sequence \"S 1\".s restart 7;\n" +
			"do $$ begin insert into log (v) values (nextval('\"S 1\".s')); commit; end $$;\ndrop schema \"S 1\" cascade", "7", ":3 ",
	},
	"a key from a sequence": {
		"create table k (id serial primary key); create table l (id int references k);\n" +
			"do $$ begin insert into k default values; commit; end $$;\ninsert into l values (1)", "", ":3 ",
	},
	"a temporary sequence": {
		"create temp sequence s; commit;\ndo $$ begin insert into log (v) values (nextval('s')); commit; end $$;\nselect 1", "1", ":3 ",
	},
	"SET LOCAL before a refusal": {
		"set local search_path = pg_temp, public;\ncreate table k (n int);\ncreate index concurrently on public.k (n);\n" + logs("a"), "a", ":4 ",
	},
	"set_config before a refusal": {
		"select set_config('search_path', 'pg_temp, public', true);\ncreate table k (v e);\n" + addsValue + "insert into public.k values ('b')", "", ":5 ",
	},
	"prepared statements": {
		"prepare p as " + logs("a") + "; commit;\nexecute p; deallocate p; prepare p as " + logs("c") + "; prepare q as select 1;\n" +
			addsValue + usesValue + "execute p; execute q; deallocate p; deallocate q", "a,b,c", ":5 ",
	},
	"SET LOCAL that causes the refusal": {
		"set local search_path = pg_temp, public;\ncreate table k (n int);\ninsert into public.k values (1)", "", ":4 ",
	},
	"read-only after a write": {logs("a") + ";\nset transaction read only;\n" + logs("b"), "a,b", ":4 "},
	"SET LOCAL before BEGIN": {
		"set local my.v = 'a';\nbegin;\ninsert into log (v) values (current_setting('my.v'));\ncommit", "a", "",
	},
	"SET LOCAL before BEGIN causes the refusal": {
		"set local search_path = pg_temp, public;\ncreate table k (n int);\nbegin;\ninsert into public.k values (1);\ncommit", "", ":5 ",
	},
	"a table until the block's COMMIT": {
		"create temp table x on commit drop as select 'a' v;\nbegin;\nsavepoint s; delete from x; rollback to s;\ninsert into log (v) table x;\nend", "a", "",
	},
	"a deferred key before BEGIN": {"insert into child values (1);\nbegin;\ninsert into parent values (1);\ncommit", "", ""},
	"a text like an enum value":   {addsValue + "begin;\n" + logs("b") + ";\ncommit", "b", ""},
	"a late level in BEGIN":       {logs("a") + ";\nbegin isolation level serializable;\n" + logsLastID + ";\ncommit", "a,1", ":3 "},
	"a chained block":             {logs("a") + ";\n" + addsValue + "begin;\ncommit and chain;\n" + usesValue + "commit", "a,b", ""},
	"no gap before pending triggers": {
		"create table k (id int references parent initially deferred); insert into parent values (1); commit;\n" +
			"insert into k values (1); " + logs("a") + ";\nalter table k add v int;\n" + logsLastID, "a,1", ":4 ",
	},
	"no gap before a concurrent index": {logs("a") + ";\ncreate index concurrently on log (v);\n" + logsLastID, "a,1", ":3 "},
	"no gap after a new table's rows": {
		"create table k as select nextval('log_n_seq');\ncreate index concurrently on log (v);\ncommit;\n" + logs("a") + ";\n" + logsLastID, "a,2", ":3 ",
	},
	"a commit that fails": {
		"create function f() returns trigger language plpgsql as $$ begin assert (select count(*) from parent) = 1; return null; end $$;\n" +
			"create constraint trigger c after insert on parent initially deferred for each row when (new.id = 1) execute function f();\n" +
			logs("a") + ";\ninsert into parent values (1);\ninsert into parent values (2);\n" + logsLastID, "a,1", ":7 ",
	},
}

func (c queryCase) check(t *testing.T, url string) {
	summary, values, err := loadOver(t, url, inDbmate(c.sql))
	require.NoError(t, err)
	require.Equal(t, c.values, values)
	require.Equal(t, min(len(c.refusedAt), 1), strings.Count(summary, "dbmate would refuse"), summary)
	require.Contains(t, summary, c.refusedAt)
}

func TestAQueryLoadsAndWarnsIfItFailsAsOneTransaction(t *testing.T) {
	for name, c := range queryCases {
		t.Run(name, func(t *testing.T) { c.check(t, startWithLog(t)) })
	}
}

func TestTheWarningAboutAQueryAgreesWithPostgreSQL(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	url := pgtest.Referee(t).DSN()
	conn, err := pgconn.Connect(t.Context(), url)
	require.NoError(t, err)
	defer conn.Close(t.Context())
	const empty = "drop schema public cascade; create schema public; create table log (n serial, v text);"
	cases := maps.Clone(queryCases)
	cases["a new enum value"], cases["a lock"] = queryCase{addsValue + usesValue, "b", ":3 "}, queryCase{locksLog, "locked", ""}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			queryURL(t, url, empty+queryFixture)
			err := conn.Exec(t.Context(), c.sql).Close()
			require.NoError(t, conn.Exec(t.Context(), "rollback").Close())
			require.NoError(t, conn.Exec(t.Context(), "discard all").Close())
			require.Equal(t, c.refusedAt != "", err != nil, "%v", err)
			queryURL(t, url, empty)
			c.check(t, url)
		})
	}
}

func TestAMistakeInAQueryIsReportedAtItsLine(t *testing.T) {
	for sql, want := range map[string]string{
		locksLog + "table absent": `^1_a.sql:4: .*42P01`,
		"create temp table x (n int) on commit drop;\ninsert into x values ('a')":                  `^1_a.sql:3: .*22P02`,
		addsValue + "insert into log (n, v) values (null, 'b'::e)":                                 `^1_a.sql:3: .*23502`,
		"insert into child values (1);\nselect 1":                                                  `^1_a.sql:2: .*23503`,
		"lock table log;\ninsert into child values (1)":                                            `^1_a.sql:3: .*23503`,
		"select 1;\nbegin;\nselect 1":                                                              `^1_a.sql:3: .*never committed`,
		"begin;\n" + addsValue + usesValue + "commit":                                              `^1_a.sql:4: .*55P04`,
		"lock table log;\nbegin;\ntable absent;\ncommit":                                           `^1_a.sql:4: .*42P01`,
		"create temp table x (n int) on commit drop;\n" + addsValue + "select 'b'::e, (table x)":   `^1_a.sql:4: .*55P04`,
		"create temp table x (n int) on commit drop;\nbegin;\ninsert into x values ('a');\ncommit": `^1_a.sql:4: .*22P02`,
		"set lock_timeout = 'soon';\nselect 1":                                                     `^1_a.sql:2: .*22023`,
	} {
		_, _, err := loadOver(t, startWithLog(t), inDbmate(sql))
		require.Error(t, err, sql)
		require.Regexp(t, want, err.Error(), sql)
	}
}

func TestAWarningSaysThatARollbackWouldUndoTheStatementsBeforeIt(t *testing.T) {
	for sql, want := range map[string]string{
		logs("a") + ";\nbegin;\n" + logs("b") + ";\nrollback":         `1_a.sql:5 would also roll back the statements from line 2 with dbmate`,
		logs("a") + ";\nabort":                                        `1_a.sql:3 would also roll back the statements from line 2 with dbmate`,
		logs("a") + ";\ncommit; begin;\n" + logs("b") + ";\nrollback": "",
	} {
		summary, values, err := loadOver(t, startWithLog(t), inDbmate(sql))
		require.NoError(t, err, sql)
		require.Equal(t, "a", values, sql)
		require.Contains(t, summary, want, sql)
		require.Equal(t, want != "", strings.Contains(summary, "roll back"), summary)
	}
}

func TestABlockThatTheToolCommitsIncludesTheStatementsBeforeIt(t *testing.T) {
	summary, values, err := loadOver(t, startWithLog(t), oneQuery["dbmate after COMMIT"](addsValue+"begin;\n"+usesValue))
	require.NoError(t, err)
	require.Equal(t, "b", values)
	require.Regexp(t, `:5 .*55P04.*would refuse`, summary)
}

func TestAQueryLoadsForARoleThatMayNotReadTheSequences(t *testing.T) {
	_, values, err := loadOver(t, startWithLog(t), inDbmate(`create role r; create schema closed; create sequence closed.s;
		grant all on closed.s to r; grant all on log to r; grant usage on log_n_seq to r; set role r; commit;
		`+logs("a")+"; do $$ begin commit; end $$"))
	require.NoError(t, err)
	require.Equal(t, "a", values)
}

// These tools have a transaction around the file, so the loader refuses what they refuse.
func TestAFileInItsToolsTransaction(t *testing.T) {
	for _, name := range []string{"1_a.up.sql", "1.do.a.sql"} {
		_, _, err := loadOver(t, startWithLog(t), files{name: addsValue + usesValue})
		require.ErrorContains(t, err, "55P04", name)
		_, values, err := loadOver(t, startWithLog(t), files{name: locksLog})
		require.NoError(t, err, name)
		require.Equal(t, "locked", values, name)
	}
}

func TestAFileThatEndsDbmatesTransactionLoadsWithAWarning(t *testing.T) {
	summary, values, err := loadOver(t, startWithLog(t), files{"1_a.sql": "-- migrate:up\nbegin;\n" + logs("a") + ";\ncommit;"})
	require.NoError(t, err)
	require.Equal(t, "a", values)
	require.Contains(t, summary, "1_a.sql:4 ends the transaction around the file, so dbmate would refuse the file")
}

// bytesSentFor loads n copies of a file, in which @ stands for its number. It returns the length of the SQL that
// the server has run.
func bytesSentFor(t *testing.T, n int, sql string) int64 {
	sim, err := simnode.Start(t.Context(), simnode.Config{Nodes: 1})
	require.NoError(t, err)
	defer func() { require.NoError(t, sim.Close()) }()
	var sent atomic.Int64
	sim.Intercept(hook.Set{Before: func(_ context.Context, s hook.Statement) hook.Action {
		sent.Add(int64(len(s.SQL)))
		return hook.Action{}
	}})
	folder := files{}
	for i := range n {
		number := fmt.Sprintf("%03d", i+1)
		folder[number+"_a.sql"] = "-- migrate:up transaction:false\n" + strings.ReplaceAll(sql, "@", number)
	}
	plan, err := migration.Read(folder.fs(), "")
	require.NoError(t, err)
	require.NoError(t, sqlfile.Run(t.Context(), sim.DSN(), plan))
	return sent.Load()
}

func TestTheWorkForAQueryDoesNotGrowWithTheFilesBeforeIt(t *testing.T) {
	const definitions = "create table t@ (id serial, v text); create sequence s@; create index on t@ (v);"
	for name, sql := range map[string]string{
		"definitions":        definitions,
		"rows":               "set lock_timeout = 1000;" + definitions + "insert into t@ (v) values ('a'); alter table t@ add n int",
		"a deferrable key":   definitions + "create table k@ (n int unique deferrable)",
		"SET LOCAL":          "set local lock_timeout = 1000;" + definitions,
		"a concurrent index": definitions + "create index concurrently on t@ (id)",
	} {
		t.Run(name, func(t *testing.T) {
			const few = 10
			require.LessOrEqual(t, bytesSentFor(t, 2*few, sql), 2*bytesSentFor(t, few, sql))
		})
	}
}
