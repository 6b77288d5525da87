package stmtclass

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestVersionOf(t *testing.T) {
	for major, want := range map[int]Version{0: Version15, 9: Version15, 15: Version15, 16: Version16, 18: Version18, 300: LatestVersion} {
		assert.Equal(t, want, VersionOf(major), major)
	}
}

func TestReadsOfLaterVersions(t *testing.T) {
	const never = LatestVersion + 1
	for sql, since := range map[string]Version{
		"select lower(a)":                                   Version15,
		"select ANY_VALUE(a) from t":                        Version16,
		`select "any_value"(a), random_normal()`:            Version16,
		"select json_arrayagg(a order by a)":                Version16,
		`select any_value('\d')`:                            Version16,
		"select json_value(a, '$' returning numeric(9, 2))": Version17,
		"select * from json_table(a, '$' as p columns (nested '$.b' columns (n int))) j (n)": Version17,
		"select pg_catalog.uuidv7(), any_value(a)":                                           Version18,
		"select public.uuidv7()":                                                             never,
		`select "json_value"(a)`:                                                             never,
		"select pg_catalog.json_value(a)":                                                    never,
		"select json_value(f(), '$')":                                                        never,
		"select * from json_table(columns(1), '$' columns (n int))":                          never,
		"select pg_log_standby_snapshot()":                                                   never,
		"insert into t values (uuidv7())":                                                    never,
	} {
		oldest := Classify(sql)
		for v := range never {
			info := v.Classify(sql)
			assert.Equal(t, v >= since, info.Class == Read, "%s in version %d", sql, 15+v)
			assert.True(t, info.holdsFor(v), sql)
			if info.Class != oldest.Class {
				assert.False(t, oldest.holdsFor(v) || info.holdsFor(Version15), sql)
			}
		}
	}
}

func TestLaterFunctionMayBeOverloaded(t *testing.T) {
	calls := Version18.Classify("select uuidv7()").Calls
	assert.NotZero(t, calls)
	assert.Equal(t, NameOf([]byte("uuidv7")), calls)
}
