package wire_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// A message above the limit fails as a statement does, and the connection lives on.
func TestOversizedMessageFailsOneStatement(t *testing.T) {
	const limit = 16 << 10
	var o options
	o.wire.MaxMessageBytes = limit
	conn := connect(t, serve(t, o))
	require.NoError(t, query(t.Context(), conn, "create table t (v text)"))
	long := strings.Repeat("x", 3*limit)
	for name, send := range map[string]func() error{
		"Query": func() error { return query(t.Context(), conn, "select '"+long+"'") },
		"Parse": func() error { return conn.ExecParams(t.Context(), "select '"+long+"'", nil, nil, nil, nil).Read().Err },
		"Bind": func() error {
			return conn.ExecParams(t.Context(), "select $1::text", [][]byte{[]byte(long)}, nil, nil, nil).Read().Err
		},
		"CopyData": func() error {
			_, err := conn.CopyFrom(t.Context(), strings.NewReader(long+long+long), "copy t from stdin")
			return err
		},
	} {
		require.NoError(t, query(t.Context(), conn, "begin"))
		require.Contains(t, requireCode(t, send(), "54000").Message, name+" message of")
		requireCode(t, query(t.Context(), conn, "select 1"), "25P02")
		require.NoError(t, query(t.Context(), conn, "rollback"))
	}
}
