package simnode_test

import (
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
)

// TestDateStyleOrders: the order in DateStyle says how dates are read, in texts and in
// parameters.
func TestDateStyleOrders(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	inBothModes(t, func(t *testing.T, sim *simnode.Sim) {
		conn := simbed.Connect(t, sim, 1)
		for style, want := range map[string]string{"mdy": "2003-01-02", "dmy": "2003-02-01", "ymd": "2001-02-03"} {
			simbed.Exec(t, conn, "set datestyle to "+style)
			require.Equal(t, want, simbed.Value(t, conn, "select date '01/02/03'"), style)
			r := conn.PgConn().ExecParams(t.Context(), "select $1::date", [][]byte{[]byte("01/02/03")}, nil, nil, nil).Read()
			require.NoError(t, r.Err)
			require.Equal(t, want, string(r.Rows[0][0]), style)
		}
	})
}

// TestReadOnlyEndsWithItsSubtransaction holds for RELEASE as for ROLLBACK TO.
func TestReadOnlyEndsWithItsSubtransaction(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	inBothModes(t, func(t *testing.T, sim *simnode.Sim) {
		conn := simbed.Connect(t, sim, 1)
		for id, end := range []string{"release a", "rollback to a"} {
			err := pgx.BeginFunc(t.Context(), conn, func(pgx.Tx) error {
				simbed.Exec(t, conn, "savepoint a")
				simbed.Exec(t, conn, "set transaction read only")
				simbed.Exec(t, conn, end)
				_, err := conn.Exec(t.Context(), "insert into t values ($1)", id)
				return err
			})
			require.NoError(t, err, end)
		}
	})
}
