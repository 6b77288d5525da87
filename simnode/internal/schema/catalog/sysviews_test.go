package catalog

import (
	"regexp"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

// The queries of the system views share facts with PostgreSQL's, and no code. The longest fact, the
// letters of the five referential actions with their words, has 47 tokens.
func TestViewsAreNotCopied(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	const longestShared = 50
	conn, err := pgx.Connect(t.Context(), pgtest.Referee(t).DSN())
	require.NoError(t, err)
	defer func() { require.NoError(t, conn.Close(t.Context())) }()
	var scripts string
	require.NoError(t, conn.QueryRow(t.Context(), `select pg_read_file(setting || '/system_views.sql') || pg_read_file(setting || '/information_schema.sql')
		from pg_config where name = 'SHAREDIR'`).Scan(&scripts))
	token := regexp.MustCompile(`\w+|\S`)
	tokens := func(sql string) []string { return token.FindAllString(strings.ToLower(sql), -1) }
	theirs, runs := tokens(scripts), map[string]bool{}
	for i := range len(theirs) - longestShared {
		runs[strings.Join(theirs[i:i+longestShared+1], " ")] = true
	}
	for name, sql := range viewQueries() {
		for ours := tokens(sql); len(ours) > longestShared; ours = ours[1:] {
			if run := strings.Join(ours[:longestShared+1], " "); !assert.False(t, runs[run], "%s has PostgreSQL's text: %s", name, run) {
				break
			}
		}
	}
}
