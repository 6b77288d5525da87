package occupancy

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
)

func TestOldNamesAreForgotten(t *testing.T) {
	var r Register
	var admin, late Occupant
	_, err := r.Enter(t.Context(), "postgres", &admin)
	require.NoError(t, err)
	for lsn := 1; lsn <= 10*keptNames; lsn++ {
		_, err := admin.Reserve(t.Context(), []string{strconv.Itoa(lsn)})
		require.NoError(t, err)
		admin.Release(txlog.LSN(lsn))
	}
	require.LessOrEqual(t, len(r.names), 2*keptNames+2)
	changed, err := r.Enter(t.Context(), "7", &late)
	require.NoError(t, err)
	require.GreaterOrEqual(t, changed, txlog.LSN(7), "a login must still wait for the name's last change")
	require.LessOrEqual(t, changed, txlog.LSN(9*keptNames))
}
