package drivertest

import (
	"fmt"
	"testing"

	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

// StartCitus starts servers that have Citus's catalog and different identifiers, but share no table.
// The first is the coordinator.
func StartCitus(t testing.TB, n int) []*pgtest.Server {
	t.Helper()
	var servers []*pgtest.Server
	for range n {
		servers = append(servers, pgtest.Start(t, pgtest.Options{Settings: map[string]string{"allow_system_table_mods": "on"}}))
	}
	for group, s := range servers {
		for _, statement := range []string{
			"update pg_extension set extname = 'citus'",
			"alter function pg_control_system rename to control",
			fmt.Sprintf("create function pg_catalog.pg_control_system(out system_identifier int8) language sql as 'select %d'", s.Port()),
			fmt.Sprintf("create table pg_catalog.pg_dist_local_group as select %d as groupid", group),
			"create table pg_catalog.pg_dist_node (groupid int, nodeport int, nodename text default '127.0.0.1', noderole text default 'primary'," +
				" isactive bool default true, hasmetadata bool default true, metadatasynced bool default true)",
		} {
			Control(t, s, statement)
		}
		for k, peer := range servers {
			Control(t, s, fmt.Sprintf("insert into pg_dist_node values (%d, %d)", k, peer.Port()))
		}
	}
	return servers
}
