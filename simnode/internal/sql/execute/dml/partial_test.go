package dml_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestParametersChoosePartialIndexes(t *testing.T) {
	for _, where := range []string{"state = 'new'", "state <> 'done'", "state in ('new', 'retry') and kind > 0"} {
		c := newEngine(t).client()
		c.must(t, `create table jobs (id int, state varchar(9), kind int8);
insert into jobs select i, case i % 200 when 0 then 'new' else 'done' end, 1 from generate_series(1, 2000) i;
create index on jobs (id) where `+where)
		const sql = "select id from jobs where state = $1 and kind = $2"
		stmts, err := c.e.parser.Parse(sql)
		require.NoError(t, err)
		for state, rows := range map[string]int{"new": 10, "done": 1990} {
			m := &meter{limit: 10 * rows}
			m.Context, m.cancel = context.WithCancelCause(t.Context())
			res, err := c.exec(m, stmts[0], []string{state, "1"})
			m.cancel(nil)
			require.NoError(t, err, where)
			require.Len(t, res.rows, rows, where)
		}
		require.Contains(t, c.explain(t, sql), "jobs_id_idx")
	}
}
