package driver_test

import (
	"database/sql"
	sqldriver "database/sql/driver"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/drivertest"
	"github.com/anywriter/anywriter/sqltest"
)

// TestConformance runs every case on PostgreSQL; sqltest's TestControl does so with pgx.
// The cases have a cluster together, so each gets server connections that others have
// used.
func TestConformance(t *testing.T) {
	t.Parallel()
	cfg, err := driver.ParseConfig(drivertest.WithParams(drivertest.SharedDSN(t), "acquire_timeout=30s"))
	require.NoError(t, err)
	connector := driver.NewConnector(cfg)
	t.Cleanup(func() { require.NoError(t, connector.Close()) })
	sqltest.Run(t, sqltest.Target{
		Name: driver.Name,
		Open: func(*testing.T) *sql.DB {
			return sql.OpenDB(struct{ sqldriver.Connector }{connector}) // which doesn't forward Close
		},
		Capabilities: sqltest.Capabilities{
			Arrays: true, JSON: true, Serializable: true, RowLocks: true, SessionReset: true, MultipleResults: true,
		},
	})
}
