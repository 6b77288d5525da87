package exchange

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func setupOf(commands string) (s *Setup) {
	for command := range strings.SplitSeq(commands, "; ") {
		s = s.With(Setting{SQL: command})
	}
	return s
}

func TestSetupDropsReplacedCommands(t *testing.T) {
	const both = "select set_config('a', '1', false), set_config('b', '1', false)"
	for commands, want := range map[string]string{
		"set a = 1; set b = 1; set a = 2":                      "set b = 1; set a = 2",
		"set a = 1; set role r; reset all; reset all":          "set role r; reset all",
		both + "; set a = 2":                                   both + "; set a = 2",
		both + "; set a = 2; set b = 2":                        "set a = 2; set b = 2",
		"set role admin; set a = 1; set role r":                "set role admin; set a = 1; set role r",
		"set role r1; set a = 1; set role r2; set a = 2":       "set role r2; set a = 2",
		"set a = 1; set a from current":                        "set a = 1; set a from current",
		"set transaction_read_only = on; set a = 1; set a = 2": "set transaction_read_only = on; set a = 2",
	} {
		var kept []string
		for _, c := range setupOf(commands).commands {
			kept = append(kept, c.SQL)
		}
		assert.Equal(t, want, strings.Join(kept, "; "), commands)
	}
}

func TestSetupOverriddenBy(t *testing.T) {
	for _, c := range []struct {
		setup, command string
		want           bool
	}{
		{"set a = 1", "set a = 2", true},
		{"set a = 1", "set a = 1", false},
		{"set a = 1", "set b = 2", false},
		{"set a = 1", "set local a = 2", false},
		{"set a = 1", "reset all", true},
		{"set a = 1", "select set_config($1, '2', false)", true},
		{"set role r", "reset all", false},
		{"set role r", "discard all", true},
		{"reset all; reset a", "set a = 2", false},
		{"set role r1; set a = 1; set role r2", "set role r1", true},
	} {
		assert.Equal(t, c.want, setupOf(c.setup).OverriddenBy(c.command, nil), "%+v", c)
	}
}
