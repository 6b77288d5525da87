package dml_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"
)

// The plan doesn't know the parameter, and the work still follows the rows that are found.
func TestParametersBoundTheWork(t *testing.T) {
	c := newEngine(t).client()
	c.must(t, `create table t (id int primary key, s text collate "C" unique);
insert into t select i, 's' || i from generate_series(1, 1200) i`)
	for from, found := range map[string]map[string]int{
		"t where id = coalesce(nullif($1, 0), id)":             {"7": 1, "0": 1200},
		"t where case when $1 <> '' then s = $1 else true end": {"s7": 1, "": 1200},
		"t where s ~ $1":             {"^s119": 11, "^s1190?": 11, "^s7|s": 1200, "(?i)^S": 1200},
		"t where starts_with(s, $1)": {"s119": 11, "s_": 0, "": 1200},
		"(select row_number() over (order by s) n from t) x where n <= $1": {"5": 5, "-1": 0},
	} {
		stmts, err := c.e.parser.Parse("select 1 from " + from)
		require.NoError(t, err)
		for param, rows := range found {
			m := &meter{limit: 100 + 10*rows}
			m.Context, m.cancel = context.WithCancelCause(t.Context())
			res, err := c.exec(m, stmts[0], []string{param})
			m.cancel(nil)
			require.NoError(t, err, "%s with %q", from, param)
			require.Len(t, res.rows, rows, "%s with %q", from, param)
		}
	}
}
