package stmtclass

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestStateThatEndsWithTheTransactionIsNoDirt(t *testing.T) {
	for sql, want := range map[string]Dirt{
		"select set_config('app.tenant', $1, true)":                                   0,
		"select pg_catalog.set_config($1, $2, TRUE), set_config('a.b', f(1, 2), 't')": DirtUnknownCall,
		"select set_config('a.b', coalesce($1, ''), true::boolean)":                   0,
		"select set_config('a.b', set_config('a.c', 'x', false), true)":               DirtSetting,
		"select set_config('a.b', set_config('a.c', 'x', true), false)":               DirtSetting,
		"select set_config('a.b', 'x', true), set_config('a.c', 'x', false)":          DirtSetting,
		"select set_config('a.b', 'x', $1)":                                           DirtSetting,
		"select set_config('a.b', 'x', not true)":                                     DirtSetting,
		"select set_config('a.b', 'x', coalesce($1, true))":                           DirtSetting,
		"select set_config('a.b', 'x', false and true::bool)":                         DirtSetting,
		"set local role limited; set constraints all deferred":                        0,
		"select pg_advisory_xact_lock(1)":                                             0,
		"create temp table s (id int) on commit drop":                                 0,
		"create temporary table s on commit drop as select 1":                         0,
		"create temp table s (id int) on commit delete rows":                          DirtTemp,
		"create temp table s (id int) on commit drop; create temp table u (id int)":   DirtTemp,
		"create temp table s on commit drop as select set_config('a.b', 'x', false)":  DirtSetting,
		"declare c cursor for select 1":                                               0,
		"declare c cursor without hold for select 1":                                  0,
		"declare c no scroll cursor with /* kept */ hold for select 1":                DirtCursor,
	} {
		assert.Equal(t, want, Classify(sql).Dirt, sql)
	}
	assert.True(t, Classify("select set_config('transaction_read_only', 'on', true)").SetsReadOnly)
}

func TestSettingsThatTheTextDoesNotName(t *testing.T) {
	for sql, want := range map[string]bool{
		"select set_config('app.tenant', $1, true)":           false,
		"set local synchronous_commit = on":                   false,
		"select set_config($1, $2, true)":                     true,
		"select set_config('synchronous_' || $1, 'on', true)": true,
		"update pg_settings set setting = $2 where name = $1": true,
	} {
		info := Classify(sql)
		assert.True(t, info.Configures, sql)
		assert.Equal(t, want, info.ConfiguresAny, sql)
	}
}

func TestCallsThatAnApplicationMayHaveOverloaded(t *testing.T) {
	log := NameOf([]byte("log"))
	for sql, want := range map[string]bool{
		"select LOG('a', 'b')":            true,
		`select lower("log"($1, $2))`:     true,
		"select * from log('a', 'b')":     true,
		"select pg_catalog.log(2, 8)":     false,
		"select count(*), now() from log": false,
	} {
		assert.Equal(t, want, Classify(sql).Calls.MayHave(log), sql)
	}
	assert.Zero(t, NameOf([]byte("transfer")), "a call of it is a write anyway")
}

func TestNeedsPrimary(t *testing.T) {
	for sql, want := range map[string]bool{
		"select pg_current_wal_lsn()":                                            true,
		"select pg_catalog.pg_walfile_name('0/1'), now()":                        true,
		"select pg_last_wal_replay_lsn()":                                        false,
		"select case when not pg_is_in_recovery() then pg_current_wal_lsn() end": false,
	} {
		assert.Equal(t, want, Classify(sql).NeedsPrimary, sql)
	}
}
