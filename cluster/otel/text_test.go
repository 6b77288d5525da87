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
		{`alter role r password E'a\'b' login`, "alter role r password E?", "ALTER "},
		{"(select 'open", "(select ?", "SELECT "},
		{"nonsense from t", "nonsense from t", " "},
		{"", "", " "},
	} {
		require.Equal(t, c.text, sanitize(c.sql))
		require.Equal(t, c.summary, operationOf(c.sql)+" "+tableOf(c.text))
	}
}

func FuzzSanitize(f *testing.F) {
	for _, seed := range []string{`\`, "'", "$", `"`, "/*", "\xff", strings.Repeat("€", 2000)} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, s string) {
		text := sanitize(s)
		require.True(t, utf8.ValidString(text+tableOf(text)))
		require.LessOrEqual(t, len(text), maxTextBytes)
		for _, quote := range []*strings.Replacer{strings.NewReplacer("'", "''"), strings.NewReplacer(`\`, `\\`, "'", `\'`)} {
			require.Contains(t, []string{"select ?", "select ?, ?"}, sanitize("select '"+quote.Replace(s)+"', 'secret'"))
		}
	})
}
