package driver_test

import (
	"database/sql"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/drivertest"
	"github.com/anywriter/anywriter/internal/virtualtime"
	"github.com/anywriter/anywriter/simnode"
)

// TestSequenceStateAfterYield has a handle that must yield its server connection after each write.
// Only a statement that calls currval or lastval may fail for that.
func TestSequenceStateAfterYield(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		sim := drivertest.StartSim(t, simnode.Config{Nodes: 1, InMemory: true})
		cfg := drivertest.Config(t, drivertest.WithParams(sim.DSN(), "max_conns_per_node=1"))
		cfg.DialFunc = sim.Dial
		db := sql.OpenDB(wrap(driver.NewConnector(cfg), forwardsAll&^(forwardsValid|forwardsReset)))
		defer func() { require.NoError(t, db.Close()) }()
		db.SetMaxOpenConns(1)
		_, err := db.Exec("create table gauges (id serial, lastValue int, currval text)")
		require.NoError(t, err)

		for _, text := range []string{
			"insert into gauges (lastValue) values (1)",
			"insert into gauges (currval) values ('lastval()')",
			"select currval from gauges -- not lastval()",
			"do $$ begin update gauges set lastValue = 2; end $$",
		} {
			_, err := db.Exec(text)
			assert.NoError(t, err, text)
		}
		for _, text := range []string{
			"select LastVal ()",
			"select pg_catalog.currval('gauges_id_seq')",
			"do $$ begin perform lastval(); end $$",
		} {
			_, err := db.Exec("insert into gauges default values")
			require.NoError(t, err)
			_, err = db.Exec(text)
			assert.ErrorIs(t, err, driver.ErrSessionLost, text)
		}
	})
}
