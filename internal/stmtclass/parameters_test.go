package stmtclass

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestChangeOf(t *testing.T) {
	names := func(names ...string) ParameterChange { return ParameterChange{Names: names} }
	args := [][]byte{[]byte("App.Tenant"), []byte("7"), []byte("true")}
	for command, want := range map[string]ParameterChange{
		"set app.tenant = 1":                      names("app.tenant"),
		`/* c */ SET SESSION "App".Tenant TO 'x'`: names("app.tenant"),
		`set "app.tenant" = 1;`:                   names("app.tenant"),
		"set session.user_id = 1":                 names("session.user_id"),
		"set local.time = 1":                      names("local.time"),
		"set schema 'a'":                          names("search_path"),
		"set session time zone 'UTC'":             names("timezone"),
		"set names 'UTF8'":                        names("client_encoding"),
		"set xml option content":                  names("xmloption"),
		"set role app":                            names("role"),
		"set role = app":                          names("role"),
		"set session role app":                    names("role"),
		"set session authorization app":           names("session_authorization", "role"),
		"set session session authorization app":   names("session_authorization", "role"),
		"set work_mem from current":               {Names: []string{"work_mem"}, Opaque: true},
		"reset app.tenant":                        {Names: []string{"app.tenant"}, ToDefault: true},
		"reset time zone":                         {Names: []string{"timezone"}, ToDefault: true},
		"set work_mem to default":                 {Names: []string{"work_mem"}, ToDefault: true},
		"set role to 'none'":                      {Names: []string{"role"}, ToDefault: true},
		"set time zone local":                     {Names: []string{"timezone"}, ToDefault: true},
		"set log_statement to none":               names("log_statement"),
		"set role none":                           {Names: []string{"role"}, ToDefault: true},
		"set session authorization default":       {Names: []string{"session_authorization", "role"}, ToDefault: true},
		"reset all":                               {All: true, ToDefault: true},
		"discard all":                             {Names: []string{"session_authorization", "role"}, All: true, ToDefault: true},

		"set session characteristics as transaction isolation level read committed, read only": names(
			"default_transaction_isolation", "default_transaction_read_only"),

		"select set_config('Role', $2, false)":                           names("role"),
		`select pg_catalog."set_config"($1::text, f(1, 2), false)`:       names("app.tenant"),
		"select set_config('a', '1', true), set_config('b', '1', false)": names("b"),
		"select set_config('a', set_config('b', '1', false), false)":     names("a", "b"),
		"select set_config('a' || 'b', '1', false)":                      {Opaque: true},
		"select set_config($9, '1', false)":                              {Opaque: true},
		`select set_config(E'\141', '1', false)`:                         {Opaque: true},
		`select U&"set_confi\0067"('a', '1', false)`:                     {Opaque: true},

		"update pg_settings set setting = 'a' where name = $1": {Opaque: true},

		"set local app.tenant = 1":       {},
		"set transaction read only":      {},
		"set constraints all deferred":   {},
		"select set_config($1, $2, $3)":  {},
		"select 'set_config(1)' -- set":  {},
		"update t set role = 'a'":        {},
		"alter role a set work_mem = 1":  {},
		"discard temp":                   {},
		"unlisten *":                     {},
		"":                               {},
		"select set_config('a', '1', tr": {},
	} {
		assert.Equal(t, want, ChangeOf(command, args), command)
	}
}

func TestChangesOfTwoCommands(t *testing.T) {
	for _, c := range []struct {
		earlier, later     string
		overlaps, replaced bool
	}{
		{"set a = 1", "set A to 2", true, true},
		{"set a = 1", "set b = 1", false, false},
		{"set a = 1", "reset all", true, true},
		{"set role a", "reset all", false, false},
		{"set role a", "discard all", true, true},
		{"set role a", "set session authorization b", true, true},
		{"set session authorization b", "set role a", true, false},
		{"reset all", "set a = 1", true, false},
		{"reset all", "reset all", true, true},
		{"select set_config('a', '1', false), set_config('b', '1', false)", "set a = 2", true, false},
		{"set a = 1", "set a from current", true, false},
		{"select set_config($1, '1', false)", "set a = 1", true, false},
		{"select set_config($1, '1', false)", "set local a = 1", false, false},
	} {
		earlier, later := ChangeOf(c.earlier, nil), ChangeOf(c.later, nil)
		assert.Equal(t, c.overlaps, earlier.Overlaps(later), "%+v", c)
		assert.Equal(t, c.overlaps, later.Overlaps(earlier), "%+v", c)
		assert.Equal(t, c.replaced, earlier.ReplacedBy(later), "%+v", c)
	}
}

func FuzzChangeOf(f *testing.F) {
	for _, command := range []string{`set "a".b from current`, "set session", "select set_config($1, (1, 2), 'on')", "reset u&\"", "select set_config("} {
		f.Add(command)
	}
	f.Fuzz(func(t *testing.T, command string) {
		change := ChangeOf(command, [][]byte{[]byte("a")})
		assert.Equal(t, !change.None(), change.Overlaps(change))
		assert.Equal(t, !change.Opaque, change.ReplacedBy(change))
	})
}
