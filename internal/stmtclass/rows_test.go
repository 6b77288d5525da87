package stmtclass

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestMayReturnRows(t *testing.T) {
	for sql, want := range map[string]bool{
		"select 1": true, "(values (1))": true, "TABLE t": true, "with a as (delete from t) select 1": true,
		"update t set n = 1 RETURNING n": true, "explain update t set n = 1": true, "call p(1)": true, "execute s": true,
		"insert into t select 1": false, "insert into t values ('returning')": false, "delete from explain": false,
		"show all": false, "fetch c": false, "create table t as select 1": false, "": false,
	} {
		assert.Equal(t, want, Classify(sql).MayReturnRows, sql)
	}
}

func TestHasParameters(t *testing.T) {
	for sql, want := range map[string]bool{"select $1": true, "select '$1', $a$ $1 $a$, a$1 -- $1": false} {
		assert.Equal(t, want, Classify(sql).HasParameters, sql)
	}
}
