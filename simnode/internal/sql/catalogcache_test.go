package sql_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/virtualtime"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
)

// The rows that a session keeps of the catalogs follow every change on another node.
func TestKeptCatalogsFollowChanges(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		_, writer, reader, _ := simbed.Trio(t, simnode.Config{InMemory: true})
		simbed.Exec(t, writer, "create table t as select 1 as a")
		for change, rows := range map[string]string{
			"analyze t":                           "pg_class where relname = 't' and reltuples = 1",
			"create role clerk":                   "pg_roles where rolname = 'clerk'",
			"create database other":               "pg_database where datname = 'other'",
			"alter table t alter a set default 1": "pg_attrdef where adrelid = 't'::regclass",
		} {
			require.Equal(t, "0", simbed.Value(t, reader, "select count(*) from "+rows), change)
			simbed.Exec(t, writer, change)
			require.Equal(t, "1", simbed.Value(t, reader, "select count(*) from "+rows), change)
		}
	})
}
