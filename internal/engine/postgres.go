package engine

// Behind a pooler, the queries in this file run with the settings of the program's session. So no answer may
// depend on an output format. Nor may a plan need a sequential scan or a nested loop: if that step is disabled,
// the server compiles the query, which takes about a second. A condition "> 0" lets it use an index, and a
// subquery replaces a join.

// postgres is the profile of one PostgreSQL server, or of a primary with
// standbys.
func postgres() Profile {
	return Profile{
		Name:                 "postgres",
		Probe:                postgresProbe("", settingsView),
		ProbeFallback:        postgresProbe("", settingsFunction),
		Roles:                true,
		Timeline:             postgresTimeline,
		History:              postgresHistory,
		Progress:             postgresProgress(logicalProgress),
		Identity:             postgresIdentity("c.system_identifier::pg_catalog.text", controlSystem),
		IdentityFallback:     postgresIdentity("null::pg_catalog.text", noControlSystem),
		Reset:                postgresReset,
		ResetKeepingSettings: postgresResetKeepingSettings,
		Fence: Support{
			Valid: true,
			Why:   "one primary decides a unique key",
			Limit: "A failover to an asynchronous standby can lose commits, including those that the fence has confirmed. " +
				"Synchronous replication (`synchronous_commit`, `synchronous_standby_names`) prevents that.",
		},
		Causality: Support{
			Valid: true,
			Why:   "a read runs on the primary, or on a standby that has replayed the token's position",
			Limit: "A failover to an asynchronous standby can lose a token's writes. Reads then succeed without them.",
		},
		ForeignTables: true,
		LockTimeout:   true,
		Processes:     true,
		Limits: []string{
			"If a server refuses the WAL functions, an operation with a causality token runs on the only writer, or fails at once with `ErrNoCausality`.",
			"If the client's role may not call `pg_control_system()` and `pg_control_checkpoint()`, the driver can't recognise servers of different clusters, or an old primary, and warns if there are several nodes.",
			"Such a role orders the writers of a mesh by port and address, so it may choose another node as the one writer. Give all programs the same privileges.",
		},
		Sources: []string{
			"https://www.postgresql.org/docs/15/index-unique-checks.html",
			"https://www.postgresql.org/docs/15/protocol-flow.html",
			"https://www.postgresql.org/docs/15/functions-info.html",
			"https://www.postgresql.org/docs/15/hot-standby.html",
			"https://www.postgresql.org/docs/15/mvcc-serialization-failure-handling.html",
			"https://www.postgresql.org/docs/15/sql-discard.html",
		},
	}
}

// postgresReset is the part of DISCARD ALL that leaves prepared statements and
// cached plans alone.
const postgresReset = "reset all; " + resetRole + "; " + postgresResetKeepingSettings

const postgresResetKeepingSettings = "close all; unlisten *; select pg_catalog.pg_advisory_unlock_all(); discard temp; discard sequences"

// resetRole restores the role with which the session began; RESET ALL doesn't. A setting
// of the user or of the connection may name that role. The second command restores it on
// servers where the first one sets it to none.
const resetRole = "reset session authorization; reset role"

// The sources of the settings. Some shared hosts hide the view, but not the function behind it. The
// server checks a view's privileges even if no row needs it, so one query can't try both.
const (
	settingsView     = "pg_catalog.pg_settings"
	settingsFunction = "pg_catalog.pg_show_all_settings()"
)

// postgresProbe tells a server's role. Transactions that begin as read-only
// because of the server's configuration are the server's refusal; because of a
// setting of the connection, the role or the database, they are what the client
// asked for. The view of the settings, which takes a millisecond, is only read
// where they differ from what is usual. closed is the condition on which
// Spock refuses writes; empty on other engines. settings is the source of the settings.
func postgresProbe(closed, settings string) string {
	if closed != "" {
		closed = "when " + closed + " then 'read-only by spock.readonly' "
	}
	return "select case when pg_catalog.pg_is_in_recovery() then 'standby' " + closed +
		"when pg_catalog.current_setting('transaction_read_only') = 'off' then 'writer' " +
		"when (select s.source from " + settings + " s where s.name = 'default_transaction_read_only') " +
		"in ('client', 'user', 'database', 'database user', 'session') then 'writer, read-only by choice' " +
		"else 'read-only' end"
}

// postgresTimeline asks a primary for its timeline. The control file has that of
// the last checkpoint, which may be minutes older than a promotion; the name of
// the WAL file that is being written has the current one, but no server says it
// during recovery.
const postgresTimeline = "select greatest(c.timeline_id::pg_catalog.int8, ('x' || pg_catalog.substr(" +
	"pg_catalog.pg_walfile_name(pg_catalog.pg_current_wal_insert_lsn()), 1, 8))::pg_catalog.bit(32)::pg_catalog.int8) " +
	"from pg_catalog.pg_control_checkpoint() c"

// postgresHistory adds the timeline of a standby. Its last restart point may be older than
// a promotion; the end of recovery and the WAL receiver are not, but only some roles see
// the receiver's.
const postgresHistory = "select case when pg_catalog.pg_is_in_recovery() then (" +
	"select greatest(c.timeline_id, (select r.min_recovery_end_timeline from pg_catalog.pg_control_recovery() r), " +
	"(select w.received_tli from pg_catalog.pg_stat_wal_receiver w)) from pg_catalog.pg_control_checkpoint() c) else (" + postgresTimeline + ") end"

// postgresProgress returns Progress, which needs no privileges beyond the default ones. logical gives the
// last four columns.
func postgresProgress(logical string) string {
	return "select " + runID + ", " +
		"case when r then pg_catalog.pg_last_wal_replay_lsn() else pg_catalog.pg_current_wal_flush_lsn() end, " +
		"case when r then pg_catalog.pg_last_wal_receive_lsn() end, " +
		"case when r then pg_catalog.pg_is_wal_replay_paused() or not exists (select from pg_catalog.pg_stat_wal_receiver) end, " +
		"pg_catalog.date_part('epoch', pg_catalog.now() - " +
		"case when r then pg_catalog.pg_last_xact_replay_timestamp() else " + postmasterStart + " end)::pg_catalog.numeric, " +
		logical + " from pg_catalog.pg_is_in_recovery() r"
}

const postmasterStart = "pg_catalog.pg_postmaster_start_time()"

// runID is the postmaster's start time as the text of a bytea in the hex format, whatever bytea_output is.
const runID = `pg_catalog.concat(E'\\x', pg_catalog.encode(pg_catalog.timestamptz_send(` + postmasterStart + `), 'hex'))`

// logicalProgress describes logical replication.
const logicalProgress = upstreamSlots + ", " + ownSlots + ", " +
	"exists (select from pg_catalog.pg_subscription_rel t where t.srrelid > 0 and t.srsubstate not in ('s', 'r')), " +
	"not r and " + subscriptionDisconnected

// upstreamSlots lists the slots that the server reads. PostgreSQL's subscriptions know their slot; pglogical and
// Spock give a replication origin the name of its slot.
const upstreamSlots = "pg_catalog.array_to_string(array(" +
	"select s.subslotname::pg_catalog.text from pg_catalog.pg_subscription s where s.subdbid > 0 union all " +
	"select o.roname from pg_catalog.pg_replication_origin o where o.roname !~ '^pg_'), ',')"

// ownSlots lists the logical slots of the database.
const ownSlots = "pg_catalog.array_to_string(array(select pg_catalog.concat(s.slot_name, ':', s.confirmed_flush_lsn, ':', s.active) " +
	"from pg_catalog.pg_replication_slots s where s.database = pg_catalog.current_database()), ',')"

// subscriptionDisconnected is true if the database has more enabled subscriptions than apply
// workers that have heard from their provider.
const subscriptionDisconnected = "(select pg_catalog.count(*) from pg_catalog.pg_subscription s where s.subenabled and s.subdbid = " + databaseID + ") > " +
	"(select pg_catalog.count(*) from pg_catalog.pg_stat_get_subscription(null) w where w.relid is null and w.received_lsn is not null " +
	"and (select a.datid from pg_catalog.pg_stat_get_activity(w.pid) a) = " + databaseID + ")"

const databaseID = "(select d.oid from pg_catalog.pg_database d where d.datname = pg_catalog.current_database())"

// The sources of the system identifier. The server checks a function's privileges before it
// evaluates any condition, so one query can't serve both kinds of roles.
const (
	controlSystem   = "pg_catalog.pg_control_system()"
	noControlSystem = "(select ''::pg_catalog.text as system_identifier)"
)

// postgresIdentity is the identity query of servers that are PostgreSQL with or
// without extensions; cluster is the expression of what their cluster shares, and source
// provides the system identifier.
//
// The start time has microseconds. Together with the system identifier and the
// port it tells two servers apart, whatever address or network name leads to
// them; inet_server_addr() would tell apart two ways to the same server.
//
// The first answer of a program waits for this query, which is the first of its session:
// most of its time goes into what the server looks up in its catalogs for each function and
// operator, so there are few of them.
func postgresIdentity(cluster, source string) string {
	return "select " + cluster + ", pg_catalog.concat_ws('/', c.system_identifier, pg_catalog.current_setting('port'), " + runID + "), " +
		"pg_catalog.concat_ws(',', pg_catalog.array_to_string(array(select extname from pg_catalog.pg_extension), ','), " +
		"pg_catalog.to_regproc('pg_catalog." + auroraMarker + "')) as extensions " +
		"from " + source + " c"
}
