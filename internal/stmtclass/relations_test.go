package stmtclass

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestTempRelation(t *testing.T) {
	for command, want := range map[string]string{
		"CREATE LOCAL TEMPORARY TABLE IF NOT EXISTS A (b int)": "a",
		`create or replace temp view "a" as select 1`:          "a",
		"select 1 into temp a":                                 "a",
		"create table temp (temp int)":                         "",
		"create temp table":                                    "",
		`create temp table "`:                                  "",
	} {
		assert.Equal(t, want, TempRelation(command), command)
	}
}

func TestChangedRelations(t *testing.T) {
	for command, want := range map[string][]string{
		`DROP TABLE IF EXISTS A, s."b" CASCADE`:   {"a", "s.b"},
		"alter table only a add b int, add c int": {"a"},
		"create unique index i on a (b, c)":       {"a"},
		"create table a as select * from b":       nil,
		"drop schema a":                           nil,
		"drop table a,":                           {"a", ""},
		"":                                        nil,
	} {
		assert.Equal(t, want, ChangedRelations(command), command)
	}
}
