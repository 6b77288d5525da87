package pgerr

import (
	"errors"
	"fmt"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"
)

func TestSentence(t *testing.T) {
	for _, c := range []struct {
		text, node string
		attempts   int
		want       string
	}{
		{"ERROR: no such table (SQLSTATE 42P01)", "", 1, "ERROR: no such table (SQLSTATE 42P01)"},
		{"ERROR: no such table (SQLSTATE 42P01)", "n1:5432", 1, "ERROR: no such table (SQLSTATE 42P01) (node n1:5432)"},
		{"unexpected EOF", "n1:5432", 3, "unexpected EOF (node n1:5432, attempt 3)"},
		{"anywriter: lost: anywriter: cut", "n1:5432", 1, "anywriter: lost: cut (node n1:5432)"},
		{"rolled back: failed (node n1:5432)", "n1:5432", 1, "rolled back: failed (node n1:5432)"},
		{"write failed: anywriter: cut", "", 2, "write failed: cut (attempt 2)"},
		{"anywriter: no node\n  a: down\n  b: down", "n1:5432", 1, "anywriter: no node (node n1:5432)\n  a: down\n  b: down"},
	} {
		require.Equal(t, c.want, Sentence(c.text, c.node, c.attempts))
	}
}

func TestObject(t *testing.T) {
	said := &pgconn.PgError{Severity: "ERROR", Code: "23505", Message: "duplicate key", Detail: "Key (id)=(1)", ConstraintName: "t_pkey"}
	text, err := ObjectOf(fmt.Errorf("insert: %w", said)).Marshal()
	require.NoError(t, err)
	require.JSONEq(t, `{"Code":"23505","Severity":"ERROR","Message":"duplicate key","Detail":"Key (id)=(1)",
		"ConstraintName":"t_pkey","SQLState":"23505"}`, string(text))
	text, err = ObjectOf(errors.New("unexpected EOF")).Marshal()
	require.NoError(t, err)
	require.JSONEq(t, `{"Message":"unexpected EOF"}`, string(text))
}
