package stmtclass

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestCommandsOfText(t *testing.T) {
	assert.Empty(t, slices.Collect(Commands(" ; -- nothing")))
	assert.Equal(t, []string{"set a = ';';", "select 1"}, slices.Collect(Commands("; set a = ';';; /* ; */ select 1")))
}

func TestIsSetting(t *testing.T) {
	for command, want := range map[string]bool{
		"set search_path = app, public;":                       true,
		"SET SESSION AUTHORIZATION app":                        true,
		"set session characteristics as transaction read only": true,
		"reset role":              true,
		"set cluster.setting = 1": true,
		"select set_config('a.b', 1::text, false)":                                                   true,
		"select set_config($1, null, $2::boolean) as x, pg_catalog.set_config('c.d', $$e$$, false);": true,

		"":                                                           false,
		"set local role app":                                         false,
		"set transaction read only":                                  false,
		"set constraints all deferred":                               false,
		"set a.b = 1; set c.d = 2":                                   false,
		"set a.b = 'open":                                            false,
		"set cluster setting a.b = 1":                                false,
		"unlisten *":                                                 false,
		"select set_config('a.b', 'c', true)":                        false,
		"select app.set_config('a.b', 'c', false)":                   false,
		"select set_config('a.b', audit(), false)":                   false,
		"select set_config('a.b', 'c' || 'd', false)":                false,
		"select set_config('a.b', user, false)":                      false,
		"select set_config('a.b', 'c'::own, false)":                  false,
		"select set_config('a.b', 'c', false), 1":                    false,
		"select set_config('a.b', 'c', false) from t":                false,
		"select set_config('a.b', 'c', false) into t":                false,
		"insert into t select set_config('a.b', 'c', false)":         false,
		"update pg_settings set setting = '1' where name = 'x'":      false,
		`select set_config('a.b', '\', false) -- ', false), audit()`: false,
	} {
		assert.Equal(t, want, IsSetting(command), command)
	}
}

func TestOnlyChangesSettings(t *testing.T) {
	for sql, want := range map[string]bool{
		"set a = 1; reset b; discard all;":                               true,
		"select set_config('a', lower($1), false), current_setting('a')": true,
		"set a = 1; select 1":                                            false,
		"select set_config('a', '1', false), version()":                  false,
		"select set_config('a', name, false) from t":                     false,
	} {
		assert.Equal(t, want, OnlyChangesSettings(sql), sql)
	}
}

func TestLeavesUnusedObject(t *testing.T) {
	for sql, want := range map[string]bool{
		"create temp table t (n int)":                           true,
		"select 1 into temp t":                                  true,
		"select 1; listen news; set a = 1":                      true,
		"create temp table t (n int); insert into t values (1)": false,
		"set a = 1; select 1; create temp table t (n int)":      false,
		"select * from pg_temp.t":                               false,
		"insert into temp values (1)":                           false,
		"select 1 into temp from t":                             false,
		"select 1 into temp.t":                                  false,
		"unlisten *":                                            false,
	} {
		assert.Equal(t, want, LeavesUnusedObject(sql), sql)
	}
}
