package mask_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/simnode/explore/internal/mask"
)

func TestMatches(t *testing.T) {
	for _, c := range []struct {
		pattern, table, column string
		want                   bool
	}{
		{"log", "log", "", true},
		{"log", "audit.log", "", false},
		{"public.log", "log", "at", true},
		{"public.log.at", "log", "at", true},
		{"log.at", "log", "", false},
		{"queue.*", "queue", "", true},
		{"queue.*", "queue.jobs", "", true},
		{"queue.*", "queues", "id", false},
		{"public.*", "log", "", true},
		{"public.*", "queue.jobs", "", false},
		{"*.updated_at", "users", "updated_at", true},
		{"*.updated_at", "queue.jobs", "updated_at", true},
		{"*.updated_at", "users", "last_updated_at", false},
		{"*.status", "status", "", false},
		{"queue.*.attempts", "queue.jobs", "attempts", true},
		{"queue.*.attempts", "jobs", "attempts", false},
		{"river_*", "river_job", "", true},
		{"river_*", "jobs.river_job", "", true},
		{"*_log", "users", "last_log", false},
	} {
		require.Equal(t, c.want, mask.Matches(c.pattern, c.table, c.column), "%+v", c)
	}
}

func TestNamesSilenceTheDifference(t *testing.T) {
	for _, c := range []struct{ run, reference, want string }{
		{"t: 1 | x | y", "t: 1 | x | y", ""},
		{"t: 1 | x | y", "t: 1 | x | z", "t.c"},
		{"t: 1 | p | y; t: 2 | x | q; u: 1", "t: 1 | x | y; t: 2 | x | y; u: 1", "t.b t.c"},
		{"t: 1 | x; t: 2 | x; u: 1 | a", "t: 1 | x; u: 1 | b", "t u.b"},
		{"t: 613008 | x | 1", "t: 613007 | x | 2", "t.c"},
		{"lines: 613007 | x; orders: 613008 | x", "lines: 613008 | x; orders: 613008 | x", "orders.a"},
		{"(calls): PAY | POST / | x; (calls): MAIL | POST / | x", "(calls): PAY | POST / | y; (calls): MAIL | POST / | x", "PAY"},
		{"(schema): table q.t; (schema): column q.t.a numeric(3.1); (schema): index i: CREATE INDEX i ON q.t USING btree (a); u: 1", "u: 1", "q.t"},
		{"(schema): type mood; u: 1", "u: 1", "(schema)"},
		{"t: 1; => a", "t: 1; => b", ""},
	} {
		m := mask.New(nil, nil)
		m.Ranges = ranges
		d := m.Compare(outcome(c.run), outcome(c.reference))
		require.Equal(t, c.want, strings.Join(d.Names(), " "), c.run)

		m.Ignore(d.Names()...)
		rest := m.Compare(outcome(c.run), outcome(c.reference))
		require.Empty(t, append(rest.Extra, rest.Missing...), c.run)
		require.Equal(t, c.want, strings.Join(d.Names(), " "), "after Ignore")
	}
}

func TestIgnoredColumnInResult(t *testing.T) {
	m := mask.New(nil, nil)
	m.Ignore("users.last_login_at", "queue.*")
	differs := func(a, b string) bool {
		return m.Compare(mask.Outcome{Results: map[int]string{1: a}}, mask.Outcome{Results: map[int]string{1: b}}).Size() > 0
	}
	require.False(t, differs(`{"name":"a","last_login_at":null}`, `{"name":"a","last_login_at":"to\"day"}`))
	require.False(t, differs(`[{"lastLoginAt": 1.5}]`, `[{"lastLoginAt": 2}]`))
	require.True(t, differs(`{"name":"a","last_login_at":null}`, `{"name":"b","last_login_at":null}`))
}
