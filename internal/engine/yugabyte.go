package engine

import "time"

// yugabyte is the profile of YugabyteDB's YSQL. Time-outs between its nodes,
// also those of a commit, are reported with XX000.
func yugabyte() Profile {
	return Profile{
		Name:      "yugabyte",
		Probe:     "select 1",
		Identity:  yugabyteIdentity,
		Reset:     "discard sequences; " + yugabyteReset,
		Dialect:   Dialect{FaultsInDoubt: true},
		ReadGuard: ReadGuard{Setting: "set local yb_read_from_followers = off"},
		Fence: Support{
			Valid: true,
			Why:   "a unique key belongs to one tablet, which decides by Raft",
			Limit: "xCluster replication is asynchronous. A failover to the other universe can lose commits, including those that the fence has confirmed.",
		},
		Causality: Support{
			Valid: true,
			Why:   "reads see every commit that was answered before, within the clock skew limit",
			Limit: "Reads with `yb_read_from_followers` or `yb_read_after_commit_visibility=relaxed` can miss a token's writes, " +
				"and an xCluster failover can lose them.",
		},
		ForeignTables:         true,
		CommitsCopyInBatches:  true,
		NonTransactionalDDL:   true,
		LockTimeout:           true,
		Processes:             true,
		NoReadOnlyNodes:       true,
		ResetKeepingSequences: yugabyteReset,
		ResetKeepingSettings:  yugabyteResetKeepingSettings,
		SchemaDelay:           2 * time.Second, // two of the heartbeats that carry the catalog's version
		BuiltInPooler:         "select pg_catalog.current_setting('yb_is_client_ysqlconnmgr', true)",
		Limits: []string{
			"Your own read-only transactions keep their follower reads. A repeated or hedged read outside of them goes to the leaders, even in a session that is read-only by default. " +
				"It can still be stale on an old server, where `SET LOCAL` has no effect on `yb_read_from_followers`.",
			"Advisory locks exist from 2025.1 on, `LISTEN` from 2025.2.3 on. The driver releases them after a session where the server has them.",
			"During an upgrade from an older version to 2025.1 or later, new servers have no advisory locks yet. The commands below fail there, and the driver opens a new connection.",
			"Before 2024.2.3 a server doesn't tell which cluster it belongs to. The driver can't recognise two names of one node, or nodes of different clusters, there.",
			"The driver can't recognise two names of one node if the servers have registered by host name.",
			"Other nodes learn of a schema change with their next heartbeat. So for 2 s after DDL, and after the end of its transaction, " +
				"the pool prefers the node that ran it. `TRUNCATE` and temporary tables don't count. This was tested only on a stand-in.",
			"Work takes another node meanwhile if that node fails, or has no free connection for 100 ms. `WithNode` still decides the node, but `WithKey` doesn't. An open transaction or a used `sql.Conn` stays where it is.",
			"A session caches 100 values of a sequence by default. Only `session_reset=strict` sends `discard sequences`, which wastes them. Otherwise `lastval` and `currval` outlast the reset.",
			"Behind YSQL Connection Manager, a `sql.Conn` keeps its settings, temporary tables, cursors and prepared statements. After an advisory lock or `LISTEN`, it fails with `ErrSessionLost` if its server process changes.",
			"The driver recognises PgBouncer in front of YugabyteDB, but not in front of Connection Manager. A `SET` can be lost there without an error.",
		},
		Sources: []string{
			"https://docs.yugabyte.com/stable/develop/learn/transactions/transactions-errorcodes-ysql/",
			"https://docs.yugabyte.com/stable/develop/learn/transactions/transactions-retries-ysql/",
			"https://docs.yugabyte.com/stable/architecture/transactions/distributed-txns/",
			"https://docs.yugabyte.com/stable/explore/transactions/explicit-locking/",
			"https://docs.yugabyte.com/stable/api/ysql/the-sql-language/statements/cmd_listen_notify/",
			"https://docs.yugabyte.com/stable/explore/going-beyond-sql/follower-reads-ysql/",
			"https://docs.yugabyte.com/stable/api/ysql/the-sql-language/statements/",
			"https://docs.yugabyte.com/stable/api/ysql/the-sql-language/statements/ddl_create_sequence/",
			"https://docs.yugabyte.com/stable/additional-features/connection-manager-ysql/ycm-setup/",
			"https://docs.yugabyte.com/stable/best-practices-operations/administration/",
			"https://github.com/yugabyte/yugabyte-db/issues/1506",
			"https://github.com/yugabyte/yugabyte-db/issues/25818",
		},
	}
}

// yugabyteIdentity takes the universe from any row. A server can find its own row only if it has registered
// by an IP address that no other server has.
const yugabyteIdentity = "select min(universe_uuid::text), " +
	"case when count(*) filter (where host = host(inet_server_addr())) = 1 then host(inet_server_addr()) end, null::text from yb_servers()"

// yugabyteReset leaves the sequences alone. By default a session caches at least 100 values of each.
const yugabyteReset = "reset all; " + resetRole + "; " + yugabyteResetKeepingSettings

const yugabyteResetKeepingSettings = "close all; discard temp; " + yugabyteUnlock + "; " + yugabyteUnlisten

// yugabyteUnlock releases advisory locks where there are any: from 2025.1 on, and in
// 2.25 as a preview that a setting switches on. Older servers have the functions too,
// but they fail, and would take the rest of the reset with them. The server's version
// is, for example, 15.12-YB-2025.1.0.0-b0 or 11.2-YB-2.20.1.0-b97.
const yugabyteUnlock = "select pg_catalog.pg_advisory_unlock_all() where " +
	"pg_catalog.substring(pg_catalog.current_setting('server_version'), '-YB-([0-9]+)')::pg_catalog.int4 >= 2025 " +
	"or pg_catalog.current_setting('yb_enable_advisory_locks', true) = 'on'"

// yugabyteUnlisten is UNLISTEN for servers that know it: those from 2025.2.3 on, if a
// setting is on. Other servers refuse the text of the command.
const yugabyteUnlisten = "do $$ begin if pg_catalog.current_setting('yb_enable_listen_notify', true) = 'on' " +
	"then execute 'unlisten *'; end if; end $$"
