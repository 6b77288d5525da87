package sql_test

import (
	"os"
	osexec "os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
)

// forgetText takes out of a PostgreSQL server what the simulator doesn't carry over: the comments on
// built-in objects and those of extensions, and the bodies of their SQL functions. The extensions themselves get the
// simulator's descriptions.
const forgetText = `delete from pg_description where objoid <> 'public'::regnamespace and classoid <> 'pg_extension'::regclass
		and (objoid < 16384 or objoid in (select objid from pg_depend where deptype = 'e'));
	update pg_description set description = extname || ' extension' from pg_extension x where objoid = x.oid and extname <> 'plpgsql';
	delete from pg_shdescription where objoid < 16384;
	update pg_proc set prosrc = '' where prolang = 14 and oid in (select objid from pg_depend where deptype = 'e')`

// incidental matches what depends on the server or the run: sizes on disk, the OID in the
// constraint of a hash partition, the minor version, and pg_dump's random key.
var incidental = regexp.MustCompile(`\d+ (bytes|kB)|'\d+'::oid|Dumped from .*|\\(un)?restrict .*`)

func output(t *testing.T, input, program string, args ...string) string {
	cmd := osexec.CommandContext(t.Context(), program, args...)
	cmd.Stdin = strings.NewReader(input)
	cmd.Env = append(os.Environ(), "PGTZ=UTC", "TERM=dumb", "INPUTRC="+os.DevNull, "PSQL_HISTORY="+os.DevNull)
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s", out)
	return incidental.ReplaceAllString(string(out), "…")
}

func toolLines(t *testing.T, name string) []string {
	text, err := os.ReadFile(filepath.Join("testdata", "tools", name))
	require.NoError(t, err)
	return strings.Split(strings.TrimSpace(string(text)), "\n")
}

// psql and pg_dump print the same for the simulator as for PostgreSQL.
func TestClientTools(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	theirs := referee(t).DSN()
	simulated := func() string {
		return "postgres://postgres@" + simbed.Start(t, simnode.Config{Nodes: 1, ServerVersion: refereeVersion}).Node(1).Addr() + "/postgres?sslmode=disable"
	}
	ours := simulated()
	binaries, err := pgtest.Find()
	require.NoError(t, err)
	psql := filepath.Join(binaries.Dir, "psql")
	for _, dsn := range []string{theirs, ours} {
		output(t, "", psql, "-Xq", "-v", "ON_ERROR_STOP=1", "-f", "testdata/tools/schema.sql", dsn)
	}
	output(t, forgetText, psql, "-Xq", "-v", "ON_ERROR_STOP=1", theirs)
	same := func(name string, ask func(t *testing.T, dsn string) string) {
		t.Run(name, func(t *testing.T) { assert.Equal(t, ask(t, theirs), ask(t, ours)) })
	}
	for _, command := range toolLines(t, "commands") {
		same(command, func(t *testing.T, dsn string) string { return output(t, command, psql, "-XA", dsn) })
	}
	same("pg_dump", func(t *testing.T, dsn string) string {
		return output(t, "", filepath.Join(binaries.Dir, "pg_dump"), "--schema-only", dsn)
	})
	t.Run("restore", func(t *testing.T) {
		dump := func(dsn string) string {
			return output(t, "", filepath.Join(binaries.Dir, "pg_dump"), "--schema-only", dsn)
		}
		want, empty := dump(theirs), simulated()
		output(t, "create role clerk; create role staff;"+strings.ReplaceAll(want, "…", ""), psql, "-Xq", "-v", "ON_ERROR_STOP=1", empty)
		assert.Equal(t, want, dump(empty))
	})
	same("copy", func(t *testing.T, dsn string) string {
		maintenance := "--maintenance-db=" + dsn
		output(t, "", filepath.Join(binaries.Dir, "createdb"), maintenance, "-T", "postgres", "-E", "UTF8", "copy", "a comment")
		out := output(t, "\\c copy\n\\l copy\n\\d", psql, "-XAq", dsn) +
			output(t, "", filepath.Join(binaries.Dir, "pg_dump"), "--schema-only", "--create", strings.Replace(dsn, "/postgres?", "/copy?", 1))
		return out + output(t, "", filepath.Join(binaries.Dir, "dropdb"), maintenance, "--force", "copy") + output(t, "\\l copy", psql, "-XA", dsn)
	})
	same("pg_dumpall", func(t *testing.T, dsn string) string {
		output(t, "", psql, "-Xq", "-v", "ON_ERROR_STOP=1", "-f", "testdata/tools/cluster.sql", dsn)
		return output(t, "", filepath.Join(binaries.Dir, "pg_dumpall"), "--exclude-database=postgres", "--no-role-passwords", "-d", dsn)
	})
	same("completion", func(t *testing.T, dsn string) string { return completions(t, psql, dsn) })
}

// completions types each line of its file into psql, up to the bar, and returns what psql offers there.
func completions(t *testing.T, psql, dsn string) string {
	if osexec.CommandContext(t.Context(), "script", "--version").Run() != nil {
		pgtest.Missing(t, "needs script of util-linux for a terminal")
	}
	const insertAll, home = "\x1b*", "\x01" // keys of readline
	var keys strings.Builder
	for _, line := range toolLines(t, "completions") {
		keys.WriteString(strings.TrimSuffix(line, "|") + insertAll + `"` + home + `\qecho "` + "\n")
	}
	file := filepath.Join(t.TempDir(), "offers")
	output(t, keys.String()+"\\q\n", "script", "-qc", psql+" -X -o '"+file+"' '"+dsn+"'", os.DevNull)
	offers, err := os.ReadFile(file)
	require.NoError(t, err)
	require.Contains(t, string(offers), "animals")
	return string(offers)
}

// pg_dump writes SQL-standard bodies as it does for PostgreSQL, and they work after a restore.
func TestStandardBodiesAreRestored(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	server := referee(t)
	theirs, ours, restored := server.DSN(), simulatedURL(t, 15), simulatedURL(t, 15)
	binaries, err := pgtest.Find()
	require.NoError(t, err)
	psql := func(dsn, script string) string {
		return output(t, script, filepath.Join(binaries.Dir, "psql"), "-Xq", "-v", "ON_ERROR_STOP=1", dsn)
	}
	dump := func(dsn string) string {
		return strings.ReplaceAll(output(t, "", filepath.Join(binaries.Dir, "pg_dump"), "--schema-only", dsn), "…", "")
	}
	for _, dsn := range []string{theirs, ours} {
		psql(dsn, `\i testdata/tools/bodies.sql`)
	}
	want := dump(theirs)
	if server.Minor() < 20 { // it prints the alias of a written table without AS
		want = strings.NewReplacer("UPDATE public.log l", "UPDATE public.log AS l", "MERGE INTO public.acct a", "MERGE INTO public.acct AS a").Replace(want)
	}
	assert.Equal(t, want, dump(ours))
	psql(restored, dump(ours))
	assert.Equal(t, want, dump(restored))

	const use = `alter table acct rename to account; alter table log rename who to actor; set search_path = '';
		call public.inserts(1); select * from public.upserts(1, 'eve'); select * from public.updates(1) order by 1;
		call public.by_constraint(); call public.deletes(1); call public.merges(); select * from public.grouped() order by 1;
		select *, public.total_of(a) from public.account a order by id; select * from public.log order by 1, 2, 3; table public.sliced order by v`
	want = psql(theirs, use)
	assert.Equal(t, want, psql(ours, use))
	assert.Equal(t, want, psql(restored, use))
}
