package client_test

import (
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/drivertest"
)

func TestCopyFromKeepsTheShapeOfAnArrayInAString(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		pool := drivertest.ClusterOf(t, drivertest.OpenShared(t))
		for _, c := range []struct{ column, value string }{
			{"int[]", "{{1,2},{3,4}}"},
			{"int[]", "[0:1]={1,NULL}"},
			{"int[]", "{}"},
			{"text[]", `{{a,"b c"},{NULL,""}}`},
			{"date[]", "{{2024-05-06},{2024-05-07}}"},
			{"numeric[]", "[-1:-1][2:3]={{1.50,2}}"},
			{"date", "2024-05-06"},
		} {
			mustExec(t, pool, "drop table if exists copied_arrays; create table copied_arrays (v "+c.column+")")
			_, err := pool.CopyFrom(t.Context(), pgx.Identifier{"copied_arrays"}, []string{"v"}, pgx.CopyFromRows([][]any{{c.value}, {&c.value}}))
			require.NoError(t, err)
			assert.Equal(t, []string{c.value, c.value}, scanned[[]string](t, pool, "select array_agg(v::text) from copied_arrays"))
		}
	})
}
