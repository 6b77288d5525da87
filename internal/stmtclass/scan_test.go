package stmtclass

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestScan(t *testing.T) {
	for _, c := range []struct {
		token, rest string
		kind        Lexeme
	}{
		{"", "", Blank},
		{" /* a /* b */ */ -- c\n", "x", Blank},
		{" /* open", "", Blank},
		{"a$1", ".b", Name},
		{`"a""b"`, ".c", Name},
		{"'it''s'", ",", Literal},
		{`E'a\'b'`, ",", Literal},
		{"$q$ $$ $q$", ",", Literal},
		{"1.5e-3", "-1", Literal},
		{"0xff", ",", Literal},
		{"1_000", "$$a$$", Literal},
		{"'open", "", Literal},
		{"$12", ",", Symbol},
		{"(", "(", Symbol},
	} {
		kind, size := Scan(c.token + c.rest)
		require.Equal(t, []any{c.kind, len(c.token)}, []any{kind, size}, c.token)
	}
}
