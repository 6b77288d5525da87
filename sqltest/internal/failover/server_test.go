package failover

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/longtest"
	"github.com/anywriter/anywriter/internal/pgtest"
)

// faults take away a server that no manager looks after.
var faults = []struct {
	name       string
	begin, end func(*pgtest.Server) error
}{
	{"shutdown", (*pgtest.Server).Stop, (*pgtest.Server).Restart},
	{"kill", (*pgtest.Server).Kill, (*pgtest.Server).Restart},
	{"freeze", (*pgtest.Server).Freeze, (*pgtest.Server).Thaw},
}

// outage is longer than the driver takes to give up a frozen node.
const outage = 3 * time.Second

// TestOneServer takes the only server away for some seconds.
func TestOneServer(t *testing.T) {
	longtest.Skip(t)
	for _, fault := range faults {
		t.Run(fault.name, func(t *testing.T) {
			s := pgtest.Start(t, pgtest.Options{})
			db := direct(t, s.Addr())
			installFence(t, db)
			all := openBanks(t, programs(s.Addr()), db)
			all.run(t, func() {
				require.NoError(t, fault.begin(s))
				<-time.After(outage)
				require.NoError(t, fault.end(s))
			})
			all.judge(t, db)
		})
	}
}
