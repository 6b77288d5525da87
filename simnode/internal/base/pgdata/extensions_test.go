package pgdata_test

import (
	"archive/zip"
	"bytes"
	"cmp"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
)

// extensions are those that the cluster has. New ones go to the end: their order decides the
// OIDs of the types, which are constants in the packages of their values.
var extensions = []string{
	"citext", "hstore", "ltree", "intarray", "btree_gin", "btree_gist", "fuzzystrmatch", "moddatetime", "pg_stat_statements",
	"pg_trgm", "pgcrypto", "unaccent", "uuid-ossp", "tsm_system_rows",
	"amcheck", "old_snapshot", "pageinspect", "pg_buffercache", "pg_freespacemap", "pg_prewarm", "pg_surgery", "pg_visibility",
	"pg_walinspect", "pgrowlocks", "pgstattuple", "sslinfo",
}

// members leaves out what only indexes use: their own types, and functions of those or of internal.
const members = `create view members as
	with keys as (select oid, typarray from pg_type where typname ~ '^(ghstore|gtrgm|ltree_gist|intbig_gkey|gbtreekey)')
	select extname, unnest(array[objid, (select typarray from pg_type where oid = objid)]) as member
	from pg_depend join pg_extension x on x.oid = refobjid and deptype = 'e' and x.oid >= 16384
	where objid not in (select oid from keys union select oid from pg_type where typtype = 'c' or typname ~ '^_'
		union select oid from pg_proc where (proargtypes::oid[] || prorettype) && (array(select oid from keys) || 2281::oid)
			and oid not in (select typreceive from pg_type))`

// parts has all that extensions bring but their views.
const parts = `create view parts as
	select extname, unnest(array[objid, (select typarray from pg_type where oid = objid)]) as part
	from pg_depend join pg_extension x on x.oid = refobjid and deptype = 'e' and x.oid >= 16384
	where objid not in (select oid from pg_type where typtype = 'c' or typname ~ '^_' union select oid from pg_class)`

// extensionRows is TestFixedRows for the rows that extensions add.
func extensionRows(t *testing.T, conn *pgx.Conn, folder string, extensions []string, renumber func(string) string) {
	keys := map[string]string{
		"pg_amop": "amopfamily", "pg_amproc": "amprocfamily",
		// Array types are members of an extension only since PostgreSQL 17.
		"pg_depend": "deptype = 'e' and objid not in (select typarray from pg_type) and objid",
	}
	var packed bytes.Buffer
	archive := zip.NewWriter(&packed)
	for _, name := range slices.DeleteFunc(slices.Sorted(maps.Keys(fixed)), func(name string) bool { return !pgdata.Extends(name) }) {
		for _, x := range extensions {
			var text strings.Builder
			where := cmp.Or(keys[name], "oid") + " in (select part from parts where extname = '" + x + "')"
			_, err := conn.PgConn().CopyTo(t.Context(), &text, copyOf(t, conn, name, where))
			require.NoError(t, err)
			if !*write {
				require.Len(t, pgdata.ExtensionRows(x, name), strings.Count(text.String(), "\n"), "%s of %s", name, x)
			} else if text.Len() > 0 {
				w, err := archive.Create(x + "/" + name)
				require.NoError(t, err)
				_, err = w.Write([]byte(renumber(text.String())))
				require.NoError(t, err)
			}
		}
	}
	require.NoError(t, archive.Close())
	if *write {
		require.NoError(t, os.WriteFile(filepath.Join("data", folder, "catalogs.zip"), packed.Bytes(), 0o644))
	}
}

// TestExtensions is TestData for what extensions bring.
func TestExtensions(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	checkExtensions(t, pgtest.Referee(t), "extensions", pgdata.FirstExtensionOID, extensions)
}

// TestPgvectorData is TestExtensions for pgvector, on any version of PostgreSQL that has it.
func TestPgvectorData(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	server := pgtest.Start(t, pgtest.Options{}).NeedExtension(t, "vector", "0.8.1")
	checkExtensions(t, server, "pgvector", pgdata.FirstPgvectorOID, []string{"vector"})
}

// checkExtensions compares the tables in a folder with a server. Their OIDs count from first.
func checkExtensions(t *testing.T, server *pgtest.Server, folder string, first pgdata.OID, extensions []string) {
	conn, err := pgx.Connect(t.Context(), server.DSN())
	require.NoError(t, err)
	defer func() { require.NoError(t, conn.Close(t.Context())) }()
	_, err = conn.Exec(t.Context(), `create extension "`+strings.Join(extensions, `"; create extension "`)+`";`+members+";"+parts)
	require.NoError(t, err)
	ask := func(query string) string {
		rows, err := conn.Query(t.Context(), query)
		require.NoError(t, err)
		all, err := pgx.CollectRows(rows, pgx.RowTo[string])
		require.NoError(t, err)
		return strings.Join(append(all, ""), "\n")
	}
	tables := map[string]string{
		"names": ask(`select concat_ws(e'\t', name, version, trusted) from pg_available_extension_versions
			where installed and name <> 'plpgsql' order by name`),
	}
	if slices.Contains(extensions, "unaccent") {
		tables["unaccent"] = ask(`select i || e'\t' || unaccent(chr(i)) from generate_series(128, 131071) i
			where case when i not between 55296 and 57343 then unaccent(chr(i)) <> chr(i) end`)
	}
	fixed := map[string]string{}
	renumber := func(text string) string {
		return regexp.MustCompile(`\b\d{5}\b`).ReplaceAllStringFunc(text, func(oid string) string {
			if fixed[oid] == "" {
				fixed[oid] = strconv.Itoa(int(first) + len(fixed))
			}
			return fixed[oid]
		})
	}
	adapt := strings.NewReplacer("< 16384", ">= 16384", "case when prolang", "case when prokind = 'a' then aggtransfn::text when prolang")
	for _, name := range []string{"types", "procs", "operators", "casts", "opclasses"} {
		text := ask(`select extname || e'\t' || r from (` + adapt.Replace(queries[name]) + `) q(r)
			join members on member::text = split_part(r, e'\t', 1) order by member`)
		tables[name] = renumber(text)
	}
	for _, name := range []string{"types", "procs"} {
		tables["support"+name] = renumber(ask(`select extname || e'\t' || r from (` + adapt.Replace(queries[name]) + `) q(r)
			join parts on part::text = split_part(r, e'\t', 1) where part not in (select member from members where member > 0) order by part`))
	}
	extensionRows(t, conn, folder, extensions, renumber)
	for name, text := range tables {
		file := filepath.Join("data", folder, name+".tsv")
		if *write {
			require.NoError(t, os.WriteFile(file, []byte(text), 0o644))
		}
		have, err := os.ReadFile(file)
		require.NoError(t, err)
		require.Equal(t, text, string(have), "%s: go test ./simnode/internal/base/pgdata -write", name)
	}
}
