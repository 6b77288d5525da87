package stmtclass

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestReadOnlyInEverySyntax(t *testing.T) {
	for _, sql := range []string{
		`with a as (select 'O\'Brien'), w as (delete from t), b as (select 'D\'Arcy') select 1`,
		`select n'O\'Brien', f(), n'D\'Arcy'`,
		`select b'\'', f(), b'\'', 'a\'`,
		"select 'a'\n'\\'', f(), '\\''",
		"select E'\x95\\', f() -- '",
		"select E'\xb1\x95\\', f() -- '",
		"select E'\x81\x5f'', f(), E'\x81\x5f''",
		"select $\x95|$'$\x95|$, f(), $\x95|$'$\x95|$",
		"select \x95|lower('a')",
	} {
		assert.Equal(t, Read, read(sql, escapesInE, Version15).info.Class, "%q in the default syntax", sql)
		info := Classify(sql)
		assert.Equal(t, Write, info.Class, "%q", sql)
		assert.Contains(t, info.Because(sql), "standard_conforming_strings", "%q", sql)
	}
}

func TestBackslashesInReads(t *testing.T) {
	for _, sql := range []string{
		`select 'C:\'`,
		`select 'C:\', 'delete'`,
		`select a ~ '^\d+$', E'\'' from t`,
		`select 1 from t where a like $1 escape '\' and b = 'update' and c like $2 escape '\'`,
		`select '表\', größe[1], '{"é"}' from t`,
	} {
		assert.Equal(t, Read, Classify(sql).Class, sql)
	}
}

func TestCommandsInSessionSyntax(t *testing.T) {
	const sql = `select 'O\'Brien'; commit; set a = 'D\'Arcy'`
	off := SyntaxOf(func(name string) string { return map[string]string{"standard_conforming_strings": "off"}[name] })
	info := Classify(sql)
	assert.Equal(t, []any{1, false, DirtSetting}, []any{info.Commands, info.Commits, info.Dirt})
	other := info.In(off, sql)
	assert.Equal(t, []any{3, true, DirtSetting}, []any{other.Commands, other.Commits, other.Dirt})

	const quoted = `insert into t values ('O\'Brien')`
	assert.True(t, Classify(quoted).In(off, quoted).DML)
}
