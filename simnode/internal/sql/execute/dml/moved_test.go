package dml_test

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
)

// A statement that waited for a row finds it under its new primary key, or fails. It never
// passes over the row.
func TestReadCommittedFollowsANewKey(t *testing.T) {
	const move, add = "update t set id = 7 where id = 1", "update t set a = a + 1"
	for _, c := range []struct{ first, second, want string }{
		{move, add, "[[2 21] [3 31] [7 11]]"},
		{move, "delete from t where b = 'x'", "[[2 20] [3 30]]"},
		{move, "insert into t select id + 1, a from t where b = 'x' for update", "[[2 20] [3 30] [7 10] [8 10]]"},
		{move, "merge into t using (select 10 v) s on a = v when matched then delete", "[[2 20] [3 30]]"},
		{move + "; insert into t values (1, 0)", add, "[[1 0] [2 21] [3 31] [7 11]]"},
		{move + "; update t set id = 8 where id = 7", add, ""},
		{"update t set id = id - 1", add, ""},
	} {
		t.Run(c.first+"/"+c.second, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				a, b := two(t)
				a.must(t, "begin; "+c.first)
				p := b.start(t, c.second)
				a.must(t, "commit")
				<-p.done
				if c.want == "" {
					require.ErrorContains(t, p.err, "could not serialize")
					return
				}
				require.NoError(t, p.err)
				require.Equal(t, c.want, fmt.Sprint(a.must(t, "select id, a from t order by id").rows))
			})
		})
	}
}
