package pgdata_test

import (
	"archive/zip"
	"bytes"
	"cmp"
	"flag"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
)

var write = flag.Bool("write", false, "write the tables from the PostgreSQL 15 that the test starts")

// queries make the tables. Objects of extensions and of users have higher OIDs.
var queries = map[string]string{
	"types": `select concat_ws(e'\t', t.oid, typname, typlen, typbyval, typtype, typcategory, typispreferred, typdelim,
			typrelid, typelem, typarray, typalign, typstorage, typcollation,
			coalesce(r.rngsubtype, m.rngtypid, 0), typsubscript::text = 'array_subscript_handler')
		from pg_type t left join pg_range r on r.rngtypid = t.oid left join pg_range m on m.rngmultitypid = t.oid
		where t.oid < 16384 order by t.oid`,
	"procs": `select concat_ws(e'\t', p.oid, proname, prokind, prorettype, proretset, provariadic, proisstrict, provolatile,
			array_to_string(proargtypes::oid[], ' '), array_to_string(coalesce(proallargtypes, '{}'), ' '),
			array_to_string(coalesce(proargmodes, '{}'), ''), array_to_string(coalesce(proargnames, '{}'), ','),
			coalesce(pg_get_expr(proargdefaults, 0), ''), case when prolang in (12, 13) then prosrc else '' end,
			coalesce(aggkind::text, ''), coalesce(aggnumdirectargs, 0))
		from pg_proc p left join pg_aggregate a on a.aggfnoid = p.oid where p.oid < 16384 order by p.oid`,
	"operators": `select concat_ws(e'\t', oid, oprname, oprleft, oprright, oprresult, oprcode::oid, oprcom, oprnegate,
			oprcanhash, oprcanmerge) from pg_operator where oid < 16384 order by oid`,
	"casts": `select concat_ws(e'\t', oid, castsource, casttarget, castfunc, castcontext, castmethod)
		from pg_cast where oid < 16384 order by oid`,
	"opclasses": `select concat_ws(e'\t', c.oid, amname, opcname, opcintype, opcdefault)
		from pg_opclass c join pg_am a on a.oid = opcmethod where c.oid < 16384 order by c.oid`,
	"keywords":  `select concat_ws(e'\t', word, catcode, barelabel, catdesc, baredesc) from pg_get_keywords()`,
	"tokens":    `select concat_ws(e'\t', tokid, alias, description) from ts_token_type('default')`,
	"encodings": `select pg_encoding_to_char(i) from generate_series(0, 41) i`,
	"settings": `select concat_ws(e'\t', name, context, vartype, coalesce(unit, ''), coalesce(array_to_string(enumvals, ','), ''))
		from pg_settings order by name collate "C"`,
	"zones": `select name from pg_timezone_names where name !~ '^(posix|right|localtime)' order by name collate "C"`,
	"stopwords": `select l || e'\t' || regexp_replace(btrim(pg_read_file(setting || '/tsearch_data/' || l || '.stop'), e' \n'), '\s+', ',', 'g')
		from pg_config, unnest('{danish,dutch,english,finnish,french,german,hungarian,italian,norwegian,portuguese,russian,spanish,swedish}'::text[]) l
		where name = 'SHAREDIR'`,
	// Domains are given as what they are made of.
	"relations": `select concat_ws(e'\t', c.oid, n.nspname, relname, relkind, reltype, attname,
			case typtype when 'd' then typbasetype else atttypid end, case typtype when 'd' then typtypmod else atttypmod end, attnotnull)
		from pg_class c join pg_namespace n on n.oid = relnamespace join pg_attribute a on attrelid = c.oid
			join pg_type t on t.oid = atttypid
		where relkind in ('r', 'v') and attnum > 0 and c.oid < 16384 order by c.oid, attnum`,
}

// fixed are the catalogs whose rows PostgreSQL brings along, with what leaves out rows and
// makes columns the same on every server.
var fixed = map[string]struct {
	where, order string
	instead      map[string]string
}{
	"pg_aggregate": {}, "pg_am": {}, "pg_amop": {}, "pg_amproc": {}, "pg_cast": {}, "pg_constraint": {}, "pg_conversion": {},
	"pg_auth_members": {}, "pg_extension": {}, "pg_index": {}, "pg_language": {}, "pg_opclass": {order: "ctid"}, "pg_operator": {},
	"pg_opfamily": {},
	"pg_range":    {}, "pg_tablespace": {}, "pg_ts_config": {}, "pg_ts_config_map": {},
	"pg_ts_dict": {}, "pg_ts_parser": {}, "pg_ts_template": {}, "pg_type": {}, "pg_namespace": {}, "pg_depend": {}, "pg_init_privs": {},
	// PostgreSQL's sentences and code are not carried over. pg_dump compares the comment of the
	// schema public with the one that it knows, and dumps any other.
	"pg_description": {where: "classoid = 'pg_namespace'::regclass and objoid = 2200"},
	"pg_proc":        {instead: map[string]string{"prosqlbody": "null", "prosrc": "case when prolang in (12, 13) then prosrc else '' end"}},
	"pg_attribute":   {where: "attnum > 0 and attrelid < 16384"},
	"pg_collation":   {where: "collname in ('default', 'C', 'POSIX', 'ucs_basic')"},
	"pg_class": {where: "oid < 16384", instead: map[string]string{
		"relpages": "0", "reltuples": "-1", "relallvisible": "0", "relfilenode": "0", "relfrozenxid": "0", "relminmxid": "0",
	}},
}

// copyOf makes the query that gives a catalog's rows. Functions are given by their OIDs,
// and expressions as text.
func copyOf(t *testing.T, conn *pgx.Conn, name, where string) string {
	rows, err := conn.Query(t.Context(), "select attname, atttypid from pg_attribute where attrelid = $1::text::regclass and attnum > 0 order by attnum", name)
	require.NoError(t, err)
	var columns []string
	var column string
	var oid uint32
	_, err = pgx.ForEachRow(rows, []any{&column, &oid}, func() error {
		instead, ok := fixed[name].instead[column]
		switch {
		case ok:
			column = instead
		case oid == 24:
			column += "::oid"
		case oid == 194:
			column = "pg_get_expr(" + column + ", 0)"
		case oid == 2277: // attmissingval
			column = "null"
		}
		columns = append(columns, column)
		return nil
	})
	require.NoError(t, err)
	return "copy (select " + strings.Join(columns, ", ") + " from " + name + " where " + where + " order by " + cmp.Or(fixed[name].order, "1, 2, 3") + ") to stdout"
}

// TestFixedRows is TestData for the rows of whole catalogs.
func TestFixedRows(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	server := pgtest.Referee(t)
	conn, err := pgx.Connect(t.Context(), server.DSN())
	require.NoError(t, err)
	defer func() { require.NoError(t, conn.Close(t.Context())) }()
	file := filepath.Join("data", "catalogs.zip")
	var packed bytes.Buffer
	archive := zip.NewWriter(&packed)
	for _, name := range slices.Sorted(maps.Keys(fixed)) {
		var text bytes.Buffer
		_, err := conn.PgConn().CopyTo(t.Context(), &text, copyOf(t, conn, name, cmp.Or(fixed[name].where, "true")))
		require.NoError(t, err)
		if *write {
			w, err := archive.Create(name)
			require.NoError(t, err)
			_, err = w.Write(text.Bytes())
			require.NoError(t, err)
			continue
		}
		// Minor versions differ by a function here and there, and what depends on it.
		require.InDelta(t, strings.Count(text.String(), "\n"), len(pgdata.Rows(name)), 10, "%s: go test ./simnode/internal/base/pgdata -write", name)
	}
	require.NoError(t, archive.Close())
	if *write {
		require.NoError(t, os.WriteFile(file, packed.Bytes(), 0o644))
	}
}

// TestData compares the tables with a PostgreSQL server; with -write it writes them.
func TestData(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	server := pgtest.Referee(t)
	conn, err := pgx.Connect(t.Context(), server.DSN())
	require.NoError(t, err)
	defer func() { require.NoError(t, conn.Close(t.Context())) }()
	for name, query := range queries {
		rows, err := conn.Query(t.Context(), query)
		require.NoError(t, err)
		all, err := pgx.CollectRows(rows, pgx.RowTo[string])
		require.NoError(t, err)
		text := strings.Join(all, "\n") + "\n"
		file := filepath.Join("data", name+".tsv")
		if *write {
			require.NoError(t, os.WriteFile(file, []byte(text), 0o644))
			continue
		}
		if name == "zones" || name == "settings" {
			continue // they come with the operating system and the build
		}
		have, err := os.ReadFile(file)
		require.NoError(t, err)
		require.Equal(t, pinned(text), pinned(string(have)), "%s: go test ./simnode/internal/base/pgdata -write", name)
	}
}

// pinned gives the rows that every server of the version has: from 12000 on, initdb counts
// the OIDs, and minor versions differ in what pg_upgrade calls.
func pinned(text string) (rows []string) {
	for row := range strings.Lines(text) {
		oid, _, _ := strings.Cut(row, "\t")
		if (len(oid) < 5 || oid < "12000") && !strings.Contains(row, "\tbinary_upgrade_") {
			rows = append(rows, row)
		}
	}
	return rows
}

func TestLookups(t *testing.T) {
	require.Equal(t, "int4", pgdata.TypeByOID(23).Name)
	require.True(t, pgdata.TypeByName("_text").IsArray)
	require.Len(t, pgdata.ProcsNamed("lower"), 3)
	require.Equal(t, []string{"'{}'::jsonb", "false"}, pgdata.ProcsNamed("jsonb_path_exists")[0].Defaults)
	require.NotEmpty(t, pgdata.OperatorsNamed("->>"))
	require.NotNil(t, pgdata.FindCast(23, 20))
	require.NotEmpty(t, pgdata.Relations())
}

func TestNoSentencesAndNoCode(t *testing.T) {
	require.Len(t, pgdata.Rows("pg_description"), 1, "only the comment of the schema public")
	procs := pgdata.Rows("pg_proc")
	for _, x := range pgdata.Extensions() {
		require.Empty(t, pgdata.ExtensionRows(x.Name, "pg_description"))
		procs = append(procs, pgdata.ExtensionRows(x.Name, "pg_proc")...)
	}
	const name, source = 1, 25
	for _, row := range procs {
		require.Regexp(t, `^\w*$`, row[source], "%s may name its symbol in C, and nothing else", row[name])
	}
}
