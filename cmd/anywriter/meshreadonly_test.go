package main

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
)

// All servers are read-only in the middle of a handover to a former writer, and after a kill of the command then.
func TestReadWriteTransactionWaitsWhileAllServersAreReadOnly(t *testing.T) {
	m := startShop(t, 2)
	m.succeeds("mesh handover")
	m.exec(m.servers[1], "alter system set default_transaction_read_only = on", "select pg_reload_conf()")
	m.await(m.servers[1], "select setting from pg_file_settings where name = 'default_transaction_read_only'", "on")
	m.fails("status --timeout 1m", "A write would wait")
	db := drivertest.OpenDSN(t, m.dsn("user=app"))
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
	defer cancel()
	_, err := db.ExecContext(ctx, "begin read write; insert into orders default values; commit")
	require.ErrorIs(t, err, driver.ErrNoNode)
}
