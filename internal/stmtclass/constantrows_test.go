package stmtclass

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// A comment before each row makes the classifier read all tokens.
func TestSkippedRowsChangeNoClass(t *testing.T) {
	rows := []string{
		"(1, 'a', NULL, -2.5, true, DEFAULT)", "()", "('it''s), (')", "(nextval('s'))", "(mine())", "($1)", "(1); (2)",
		`('a\'), (pg_advisory_lock(1)), (')')`, `(E'\'')`, "('\x00')", "('open)", "(1--)\n)", "(nullable)", "((select 1 for update))",
		"(pg_temp.f)", "(1) returning set_config('a', 'b', false)", "(1); commit", "(1", "('\x81\x5f')",
	}
	for _, a := range rows {
		for _, b := range rows {
			for _, text := range [][]string{{"(0)", a, b, "(0)"}, {"(0)", "(0)", a, "(0)", b}} {
				classify := func(separator string) Info {
					return Classify("insert into t values " + strings.Join(text, separator)).meaning()
				}
				require.Equal(t, classify(",/**/"), classify(", "), "%q", text)
			}
		}
	}
}

func TestConstantRowsAreSkippedUpToTheLast(t *testing.T) {
	l := lexer{text: " (1, 'a'), (null, -2),(3), (f())"}
	l.skipConstantRows()
	require.Equal(t, "(3), (f())", l.text[l.pos:])
}
