package simtest_test

import (
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/simnode/simtest"
)

func TestSchemaOnDSQLListsEveryRefusal(t *testing.T) {
	schema := simtest.Files(fstest.MapFS{"a.sql": {Data: []byte("create table t (id serial);\ncreate index on t (id);")}})
	test := runInner(t, func(t testing.TB) { simtest.New(t, schema, simtest.OnDSQL()) })
	require.Contains(t, test.log.String(), `a.sql:1: type "serial" does not exist`)
	require.Contains(t, test.log.String(), "a.sql:2: unsupported mode")
}
