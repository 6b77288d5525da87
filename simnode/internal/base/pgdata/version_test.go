package pgdata_test

import (
	"archive/zip"
	"bytes"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
)

// firstNewView is an OID that version 15 leaves unused, between its views and its collations.
const firstNewView = 12800

// TestVersion16Data compares the differences of version 16 with a server; with -write it writes them.
func TestVersion16Data(t *testing.T) {
	conn, err := pgx.Connect(t.Context(), pgtest.StartFrom(t, "ANYWRITER_PG16_BIN", pgtest.Options{}).DSN())
	require.NoError(t, err)
	defer func() { require.NoError(t, conn.Close(t.Context())) }()

	relations, ours := changedRelations(t, conn)
	known := pgdata.V15.Settings()
	settings := slices.DeleteFunc(tableRows(t, conn, "settings"), func(row []string) bool { return known[row[0]].Type != "" })
	catalogs := changedRows(t, conn, ours)
	if !*write {
		have, err := os.ReadFile("data/16/relations.tsv")
		require.NoError(t, err)
		require.Equal(t, string(tabSeparated(relations)), string(have))
		for name, rows := range catalogs {
			all := pgdata.V16.Rows(name)
			require.Equal(t, rows, all[len(all)-len(rows):], name)
		}
		return
	}
	var packed bytes.Buffer
	archive := zip.NewWriter(&packed)
	for _, name := range slices.Sorted(maps.Keys(catalogs)) {
		w, err := archive.Create(name)
		require.NoError(t, err)
		_, err = w.Write(tabSeparated(catalogs[name]))
		require.NoError(t, err)
	}
	require.NoError(t, archive.Close())
	require.NoError(t, os.WriteFile("data/16/catalogs.zip", packed.Bytes(), 0o644))
	require.NoError(t, os.WriteFile("data/16/relations.tsv", tabSeparated(relations), 0o644))
	require.NoError(t, os.WriteFile("data/16/settings.tsv", tabSeparated(settings), 0o644))
}

// changedRelations returns the columns of the catalogs that differ from version 15. ours has those
// catalogs by the server's OIDs.
func changedRelations(t *testing.T, conn *pgx.Conn) (columns [][]string, ours map[string]*pgdata.Relation) {
	byName := map[string][][]string{}
	for _, row := range tableRows(t, conn, "relations") {
		byName[row[2]] = append(byName[row[2]], row)
	}
	ours = map[string]*pgdata.Relation{}
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		rows, r := byName[name], &pgdata.Relation{OID: firstNewView + uint32(len(ours))}
		if i := slices.IndexFunc(pgdata.Relations(), func(r *pgdata.Relation) bool { return r.Name == name }); i >= 0 {
			r = pgdata.Relations()[i]
		}
		if slices.EqualFunc(rows, r.Columns, func(row []string, c pgdata.Column) bool { return row[5] == c.Name && row[6] == fmt.Sprint(c.Type) }) {
			continue
		}
		ours[rows[0][0]] = r
		for _, row := range rows {
			row[0], row[4] = fmt.Sprint(r.OID), fmt.Sprint(r.RowType)
		}
		columns = append(columns, rows...)
	}
	return columns, ours
}

// changedRows returns the rows about the changed catalogs and the new functions, by catalog.
func changedRows(t *testing.T, conn *pgx.Conn, ours map[string]*pgdata.Relation) map[string][][]string {
	changed := "in (" + strings.Join(slices.Collect(maps.Keys(ours)), ",") + ")"
	var old []string
	for _, row := range pgdata.Rows("pg_proc") {
		old = append(old, row[0])
	}
	added := "in (select oid from pg_proc where oid < 10000 and proname !~ '^binary_upgrade' and oid not in (" + strings.Join(old, ",") + "))"
	out := map[string][][]string{}
	for name, where := range map[string]string{
		"pg_class": "oid " + changed, "pg_attribute": "attnum > 0 and attrelid " + changed, "pg_proc": "oid " + added,
		"pg_aggregate": "aggfnoid " + added, "pg_init_privs": "objoid " + changed + " or objoid " + added, "pg_auth_members": "true",
	} {
		var text bytes.Buffer
		_, err := conn.PgConn().CopyTo(t.Context(), &text, copyOf(t, conn, name, where))
		require.NoError(t, err)
		for line := range strings.Lines(text.String()) {
			row := strings.Split(strings.TrimSuffix(line, "\n"), "\t")
			if r := ours[row[0]]; r != nil {
				if row[0] = fmt.Sprint(r.OID); name == "pg_class" {
					row[3] = fmt.Sprint(r.RowType)
				}
			}
			out[name] = append(out[name], row)
		}
	}
	return out
}

// tableRows runs the query of one of TestData's tables.
func tableRows(t *testing.T, conn *pgx.Conn, name string) (out [][]string) {
	rows, err := conn.Query(t.Context(), queries[name])
	require.NoError(t, err)
	all, err := pgx.CollectRows(rows, pgx.RowTo[string])
	require.NoError(t, err)
	for _, row := range all {
		out = append(out, strings.Split(row, "\t"))
	}
	return out
}

func tabSeparated(rows [][]string) (text []byte) {
	for _, row := range rows {
		text = append(text, strings.Join(row, "\t")+"\n"...)
	}
	return text
}
