package scratchdb

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestWritesOfSharedCatalogs(t *testing.T) {
	for sql, want := range map[string]bool{
		`update postgres.pg_catalog."pg_database" set a = 1`:        true,
		"DELETE/**/FROM -- all\nONLY pg_shseclabel":                 true,
		"copy binary pg_authid from stdin":                          true,
		`do $b$ begin execute E'update\n"pg_authid" set '; end $b$`: true,
		`do 'begin execute ''insert into pg_tablespace ''; end'`:    true,
		"update pg_database_log set a = 1":                          false,
		"update pg_database.log set a = 1":                          false,
		"insert into log select * from pg_database":                 false,
		"select datname into pg_database from t for update":         false,
		"update t set a = 1 /* update pg_database */":               false,
		"update":    false,
		"update a.": false,
		"select $$": false,
		"select '":  false,
	} {
		assert.Equal(t, want, writesSharedCatalog(sql, maxStringDepth), sql)
	}
}
