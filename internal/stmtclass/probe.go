package stmtclass

import "strings"

// Probe is the purpose of a statement that this module's driver sends by itself, without a call
// from the application. The simulator uses it to tell those statements from the application's.
type Probe uint8

// The purposes.
const (
	// NoProbe is any other statement.
	NoProbe Probe = iota
	// NodeProbe asks for a node's role, identity or replication progress.
	NodeProbe
	// SessionProbe asks for the process ID of the server session.
	SessionProbe
	// Housekeeping resets a session, or looks up a function or the transaction ID.
	Housekeeping
)

// probes has the beginnings of the statements that the driver sends to a simulated node.
var probes = [...]struct {
	prefix string
	probe  Probe
}{
	{"show simnode.", NodeProbe},
	{"select pg_catalog.pg_is_in_recovery()", NodeProbe},
	{"select case when pg_catalog.pg_is_in_recovery()", NodeProbe},
	{"select *, pg_catalog.pg_backend_pid() from (", NodeProbe},
	{"select r, case when r then (select s.replica_lag_in_msec", NodeProbe},
	{"select s.server_id from pg_catalog.aurora_replica_status()", NodeProbe},
	{"select 1 as anywriter_probe", NodeProbe},
	{"select slot_name as anywriter_probe", NodeProbe},
	{"select pg_catalog.version() as anywriter_probe", NodeProbe},
	{"select sys.dsql_major_version() as anywriter_probe", NodeProbe},
	{"select pg_catalog.concat(pg_catalog.inet_client_port()", NodeProbe},
	{"show pool_version /* anywriter", NodeProbe},
	{"select pg_catalog.pg_backend_pid()", SessionProbe},
	{"reset all; reset session authorization;", Housekeeping},
	{"close all; unlisten *; select pg_catalog.pg_advisory_unlock_all();", Housekeeping},
	{"reset /* anywriter */ all", Housekeeping},
	{"select pg_catalog.txid_current_if_assigned()", Housekeeping},
	{"select p.proname from pg_catalog.pg_proc p,", Housekeeping},
}

// HousekeepingSuffix ends a command of the driver that an application might send too.
const HousekeepingSuffix = " /* anywriter */"

// SetReadCommitted precedes the driver's simple queries on a standby; see package isolation.
const SetReadCommitted = "set transaction isolation level read committed" + HousekeepingSuffix

// surroundsProbe reports whether a command of the driver belongs to the transaction in which it runs a probe.
func surroundsProbe(command string) bool {
	return command == "commit" || strings.HasSuffix(command, " isolation level read committed") || strings.HasPrefix(command, "set local ")
}

// ProbeOf recognizes a statement of the driver by its exact beginning or end. A ping has no text,
// and Classify reports it as Empty.
func ProbeOf(sql string) Probe {
	sql = strings.TrimPrefix(sql, SetReadCommitted+"; ")
	if command, marked := strings.CutSuffix(sql, HousekeepingSuffix); marked {
		if surroundsProbe(command) {
			return NodeProbe
		}
		return Housekeeping
	}
	for _, p := range probes {
		if strings.HasPrefix(sql, p.prefix) {
			return p.probe
		}
	}
	return NoProbe
}
