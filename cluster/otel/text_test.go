package otel

import (
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/require"
)

func TestText(t *testing.T) {
	for _, c := range []struct{ sql, text, summary string }{
		{"-- name: Get\nselect a1\n from s.t where id = $1", "select a1 from s.t where id = $1", "SELECT s.t"},
		{`insert into "it's"(a) values ('x''y', 1.5e3, 0xff)`, `insert into "it's"(a) values (?, ?, ?)`, `INSERT "it's"`},
		{"update only t set a$ = $q$ $$ x $q$ /* a /* b */ c */, b = $$y$$", "update only t set a$ = ? , b = ?", "UPDATE t"},
		{"select extract(day from d), a is distinct from b from t", "select extract(day from d), a is distinct from b from t", "SELECT t"},
		{`alter role r password E'a\'b' login`, "alter role r password ?", "ALTER"},
		{"select TRUE, false, null, .5, 1e-7, a is not null, b is true", "select ?, ?, ?, ?, ?, a is not null, b is ?", "SELECT"},
		{`set app.tenant to acme, "Other"; select a`, "set app.tenant to ?, ?; select a", "SET SELECT"},
		{"(select 'open", "(select ?", "SELECT"},
		{"nonsense from t", "nonsense from t", ""},
		{"", "", ""},
	} {
		require.Equal(t, c.text, sanitize(c.sql))
		require.Equal(t, c.summary, summaryOf([]string{c.sql}))
	}
}

func TestBatchesAndSeveralCommands(t *testing.T) {
	const insert = "insert into t values ($1)"
	for _, c := range []struct {
		texts               []string
		name, summary, text string
	}{
		{[]string{insert, insert}, "BATCH INSERT", "BATCH INSERT t", insert},
		{[]string{insert, "insert into u values (1)"}, "BATCH INSERT", "BATCH", insert + "; insert into u values (?)"},
		{[]string{"select 1;", insert}, "BATCH", "BATCH", "select ?; " + insert},
		{[]string{"select 1; delete from t"}, "", "SELECT DELETE t", "select ?; delete from t"},
		{[]string{"; select ';' from t; -- end"}, "SELECT", "SELECT t", "; select ? from t;"},
		{[]string{""}, "", "", ""},
	} {
		require.Equal(t, []string{c.name, c.summary, c.text}, []string{operationsOf(c.texts), summaryOf(c.texts), joined(c.texts, sanitize)})
	}
	require.Equal(t, strings.Repeat("DELETE t ", 28)[:251], summaryOf([]string{strings.Repeat("delete from t;", 100)}))
}

func FuzzSanitize(f *testing.F) {
	for _, seed := range []string{"with a as (delete from \"\xff\".", "explain (", `\`, "'", "$", `"`, "/*", "\xff", strings.Repeat("€", 2000)} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, s string) {
		text := sanitize(s)
		require.True(t, utf8.ValidString(text+summaryOf([]string{s})))
		require.LessOrEqual(t, len(text), maxTextBytes)
		for _, quote := range []*strings.Replacer{strings.NewReplacer("'", "''"), strings.NewReplacer(`\`, `\\`, "'", `\'`)} {
			require.Contains(t, []string{"select ?", "select ?, ?"}, sanitize("select '"+quote.Replace(s)+"', 'secret'"))
		}
	})
}
