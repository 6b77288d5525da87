package topology_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/drivertest"
	"github.com/anywriter/anywriter/internal/virtualtime"
)

func TestCloseSaysWhyItCuts(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		db := drivertest.OpenSim(t, startRows(t), true)
		defer db.Close()
		c := drivertest.ClusterOf(t, db)
		time.AfterFunc(time.Second, c.Close)
		began := time.Now()
		_, err := c.Exec(t.Context(), "insert into rows select 1 from pg_sleep(60)")
		require.ErrorContains(t, err, "the cluster was closed, so the driver has cut the connection")
		require.Equal(t, 6*time.Second, time.Since(began).Round(time.Second))
	})
}
