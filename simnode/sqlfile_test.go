package simnode_test

import (
	"io/fs"
	"testing"
	"testing/fstest"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/simsupport/migration"
	"github.com/anywriter/anywriter/internal/simsupport/sqlfile"
	"github.com/anywriter/anywriter/simnode"
)

type files map[string]string

func (f files) fs() fs.FS {
	fsys := fstest.MapFS{}
	for name, text := range f {
		fsys[name] = &fstest.MapFile{Data: []byte(text)}
	}
	return fsys
}

// startWithLog returns the URL of a new cluster with a table log, whose column n gives the order.
func startWithLog(t *testing.T) string {
	sim, err := simnode.Start(t.Context(), simnode.Config{Nodes: 1})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, sim.Close()) })
	queryURL(t, sim.DSN(), "create table log (n serial, v text)")
	return sim.DSN()
}

func queryURL(t *testing.T, url, sql string) [][][]byte {
	conn, err := pgconn.Connect(t.Context(), url)
	require.NoError(t, err)
	defer func() { _ = conn.Close(t.Context()) }()
	results, err := conn.Exec(t.Context(), sql).ReadAll()
	require.NoError(t, err)
	return results[0].Rows
}

func loadFiles(t *testing.T, url string, fsys fs.FS, patterns ...string) error {
	plan, err := migration.Read(fsys, "", patterns...)
	if err != nil {
		return err
	}
	return sqlfile.Run(t.Context(), url, plan)
}

// logged returns the values of the table log, in order.
func logged(t *testing.T, url string) string {
	return string(queryURL(t, url, "select string_agg(v, ',' order by n) from public.log")[0][0])
}

func logs(v string) string { return "insert into log (v) values ('" + v + "')" }

const dump = `--
-- PostgreSQL database dump
--
\restrict abc
SET statement_timeout = 0;
SET transaction_timeout = 0;
SET client_encoding = 'UTF8';
SELECT pg_catalog.set_config('search_path', '', false);
SET check_function_bodies = false;
SET xmloption = content;
SET row_security = off;
SET default_table_access_method = heap;
ALTER TABLE public.log OWNER TO absent;
COPY public.log (v) FROM stdin;
it's; \\ $$
-- b
\.

GRANT ALL ON TABLE public.log TO absent;
\unrestrict abc
`

func TestACollationLoadsWithPgCatalogFirstInThePath(t *testing.T) {
	url := startWithLog(t)
	require.NoError(t, loadFiles(t, url, files{"a.sql": `set search_path = pg_catalog, public;
		create collation numbers (provider = icu, locale = 'en-u-kn-true');`}.fs()))
	require.Equal(t, "t", string(queryURL(t, url, "select 'a9' < 'a10' collate numbers")[0][0]))
}

func TestLoadFiles(t *testing.T) {
	a, b, c, no := logs("a"), logs("b"), logs("c"), logs("no")
	for name, test := range map[string]struct {
		files    files
		patterns []string
		want     string
	}{
		"natural order": {files{"10_c.sql": c, "2_b.sql": b, "001_a.sql": a, "README": "?", "._2.sql": "?", "shared/x.sql": no}, nil, "a,b,c"},
		"patterns":      {files{"z.sql": a, "m/10.sql": c, "m/9.sql": b, "m/notes.txt": "?", "y.sql": no}, []string{"./z.sql", "m/*", "m/"}, "a,b,c"},
		"subfolders":    {files{"m/2/up.sql": b, "m/1/up.sql": a, "m/1/down.sql": no}, nil, "a,b"},
		"bom and crlf":  {files{"a.sql": "\ufeff" + a + ";\r\ncopy log (v) from stdin;\r\nb\r\n\\.\r\n" + c + ";;\r\n-- end"}, nil, "a,b,c"},
		"quotes": {files{"a.sql": `/* ; /* ' */ */ do $x$ begin ` + a + `; perform $$;$$; end $x$;
			insert into log (v) values (e'\';') -- ;
			;`}, nil, "a,';"},
		"begin atomic": {files{"a.sql": `create function f() returns text language sql begin atomic
			select 1 as end; select case when true then 'a' end; end; begin; insert into log (v) values (f()); end;`}, nil, "a"},
		"pg_dump": {files{"1.sql": dump, "2.sql": c}, nil, `it's; \ $$,-- b,c`},
		"pg_dump's authorization": {files{
			"1.sql": "create role known",
			"2.sql": dump + "SET SESSION AUTHORIZATION 'known';\nSET SESSION AUTHORIZATION 'absent';\ninsert into public.log (v) values ('a');\nSET SESSION AUTHORIZATION 'known';",
			"3.sql": c,
		}, nil, `it's; \ $$,-- b,a,c`},
		"goose": {files{"1.sql": "-- +goose Up\nlock table log;\n-- +goose StatementBegin\n" + a + "\n-- +goose StatementEnd\n" + b +
			";\n-- +goose Down\n-- +goose StatementBegin\n" + no + ";\n-- +goose StatementEnd\n" + no}, nil, "a,b"},
		"no transaction": {files{"1.sql": "-- +goose NO TRANSACTION\n-- +goose Up\ncreate type e as enum ('z'); alter type e add value 'a'; insert into log (v) values ('a'::e);"}, nil, "a"},
		"concurrently":   {files{"1.up.sql": "create index concurrently on log (v);" + a}, nil, "a"},
		"dbmate":         {files{"1.sql": "-- migrate:up\r\n" + a + "\r\n-- migrate:down\r\n" + no}, nil, "a"},
		"sql-migrate":    {files{"1.sql": "-- +migrate Down\n" + no + ";\n-- +migrate Up notransaction\n" + a}, nil, "a"},
		"tern":           {files{"1.sql": a + "\n---- create above / drop below ----\n" + no}, nil, "a"},
		"golang-migrate": {files{"1_a.up.sql": "begin;" + a + ";commit;", "1_a.down.sql": no, "2_b.up.sql": ""}, []string{"*.sql"}, "a"},
	} {
		t.Run(name, func(t *testing.T) {
			url := startWithLog(t)
			require.NoError(t, loadFiles(t, url, test.files.fs(), test.patterns...))
			require.Equal(t, test.want, logged(t, url))
		})
	}
}

func TestAMistakeNamesFileLineAndSQLState(t *testing.T) {
	url := startWithLog(t)
	for text, want := range map[string]string{
		"select 1;\n\n-- c\nselect 'ééééééééééé',\n1 1,\n2;":         `a.sql:5: syntax error at or near "1" \(SQLSTATE 42601\)`,
		"select 1;\r\nselect\r\n  absent\r\nfrom log;":               `a.sql:3: .*42703`,
		"select 1;\ncreate table t (\n  id int,\n  v absent\n);":     `a.sql:4: .*42704`,
		"select 1;\n\nselect 1/0;":                                   `a.sql:3: .*22012`,
		"select 1;\nselect\n'open;\nselect 2;":                       `a.sql:3: .*42601`,
		"select 1;\n/* open\n":                                       `a.sql:2: .*42601`,
		"select (1\n\n":                                              `a.sql:1: .*42601`,
		"copy log (n) from stdin;\n1\nx\n\\.\n":                      `a.sql:3: .*22P02`,
		"copy log (n) from stdin;\n1\n\\.\nselec;":                   `a.sql:4: .*42601`,
		"-- +goose Down\nselect 1;\n-- +goose Up\nselect 1;\nselec;": `a.sql:5: .*42601`,
		"alter table log owner to absent;":                           `a.sql:1: .*42704`,
		"begin;\ncommit;\nbegin;\nselect 1;":                         `a.sql:3: the transaction that begins here is never committed; add COMMIT`,
		"select 1;\n\\connect other password\n":                      `a.sql:2: \\connect is a command of psql`,
		"\xff\xfes\x00":                                              `a.sql: the file is in UTF-16`,
		"select 1;\n\x00":                                            `a.sql:2: the file has a zero byte`,
	} {
		err := loadFiles(t, url, files{"a.sql": text}.fs())
		require.Error(t, err, text)
		require.Regexp(t, "^"+want, err.Error(), text)
	}
	var refused *pgconn.PgError
	require.ErrorAs(t, loadFiles(t, url, files{"a.sql": "selec"}.fs()), &refused)
}

func TestAPatternMustMatch(t *testing.T) {
	fsys := files{"a.sql": "", "m/1.down.sql": "", "text/README": ""}.fs()
	for _, pattern := range []string{"b.sql", "*.psql", "m", "text", "../a.sql"} {
		require.ErrorContains(t, loadFiles(t, "", fsys, "a.sql", pattern), `no SQL file matches "`+pattern+`"`)
	}
	require.ErrorContains(t, loadFiles(t, "", fsys, "["), "syntax error in pattern")
	require.ErrorContains(t, loadFiles(t, "", nil), "is nil")
}

func TestTheSummaryNamesAMissingFeatureThatAHandlerHasCaught(t *testing.T) {
	const call = "insert into log (v) select title('<a/>') from generate_series(1, 2);\n"
	summary, values, err := loadOver(t, startWithLog(t), files{
		"a.sql": `set client_min_messages = error; create function title(body xml) returns text language plpgsql as
			$$ begin create extension postgis; return 'some'; exception when others then return 'none'; end $$;` + "\n" + call + call,
		"b.sql": call + "do $$ begin raise feature_not_supported; exception when others then raise warning 'mine'; end $$",
	})
	require.NoError(t, err)
	require.Equal(t, "none,none,none,none,none,none", values)
	require.Regexp(t, `^plain SQL, 2 files applied, 0 skipped; a.sql:3: an exception handler has caught [^;]*extension "postgis"[^;]*$`, summary)
}

func TestAMistakeNamesAMissingFeatureThatMayHaveCausedIt(t *testing.T) {
	_, _, err := loadOver(t, startWithLog(t), files{"a.sql": `create function id() returns int language plpgsql as
		$$ begin create extension postgis; return 1; exception when others then return null; end $$;
		insert into parent values (id())`})
	require.Regexp(t, `(?s)^a.sql:3: .*23502.*an exception handler has caught the error for extension "postgis"`, err)
}
