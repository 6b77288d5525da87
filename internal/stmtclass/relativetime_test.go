package stmtclass

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestMayHaveRelativeTime(t *testing.T) {
	for sql, want := range map[string]bool{
		"insert into t values ('now')":                   true,
		"insert into t values (' NOW() ')":               true,
		"insert into t values ('today12:00')":            true,
		`insert into t values ('{Yesterday,"2020"}')`:    true,
		"insert into t values ($$[tomorrow,infinity)$$)": true,
		"now": true,
		"insert into known values ('snow', 'nowhere')": false,
		"": false,
	} {
		assert.Equal(t, want, MayHaveRelativeTime(sql), sql)
	}
}
