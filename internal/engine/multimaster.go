package engine

import "time"

// multimaster is the profile of Postgres Professional's multimaster, found by its extension. Each
// node is a PostgreSQL server with a system identifier of its own. A commit is prepared on all live
// nodes, and a majority decides it. So it can't include a foreign server, which has no PREPARE.
func multimaster() Profile {
	return Profile{
		Name:             "multimaster",
		Probe:            postgresProbe("", settingsView),
		ProbeFallback:    postgresProbe("", settingsFunction),
		Roles:            true,
		Identity:         postgresIdentity(multimasterCluster("c.system_identifier::pg_catalog.text"), controlSystem),
		IdentityFallback: postgresIdentity(multimasterCluster("null"), noControlSystem),
		Peers:            multimasterPeers,
		Reset:            discardAll,
		AfterReset:       "reset role",
		Dialect: Dialect{
			FaultsInDoubt: true, // a cancel request or a timeout interrupts the wait for the other nodes
			NotOnline:     []string{multimasterNotOnline},
			BeginRoutine:  "MtmBeginTransaction",
			Rejected:      []string{"[MTM] failed to prepare transaction"},
			Interrupted:   []string{"[MTM] failed to collect prepare acks"},
			Undecided:     []string{"[MTM] failed to collect precommit acks"},
		},
		Quorum: true,
		// 15 s: the nodes exclude a silent one after heartbeat_recv_timeout, by default 2 s, and then need
		// a few seconds to vote and to resolve its transactions.
		Reconfiguration:      15 * time.Second,
		Isolated:             multimasterNotOnline + ": current status isolated",
		NodeLocalLocks:       true,
		NodeLocalRowLocks:    true,
		NodeLocalForeignKeys: true,
		SessionCheck: "select " + serializableByDefault + ", case when not pg_catalog.current_setting('multimaster.wait_peer_commits')::pg_catalog.bool " +
			"then 'multimaster.wait_peer_commits is off' end",
		LocalTable: "select from mtm.local_tables where rel_schema = $1 and rel_name = $2",
		Fence: Support{
			Valid: true,
			Why:   "every commit is prepared on all live nodes, and a majority decides it",
			Limit: "The fence table must be replicated. The driver notices `mtm.make_table_local` only if its role may read `mtm.local_tables`.",
		},
		Causality: Support{
			Valid: true,
			Why:   "a node confirms a commit when all live nodes have it",
			Limit: "While a node fails or is cut off from the others, a read can miss a token's writes for a few seconds. " +
				"Tokens are refused if `multimaster.wait_peer_commits` is off.",
		},
		LockTimeout: true,
		Processes:   true,
		Limits: []string{
			"SERIALIZABLE, locks and NOTIFY hold only within one node, so the driver sends such work to one node ([several-writers.md](../../docs/guides/several-writers.md#locks-hold-on-one-node)).",
			"Foreign keys are checked with locks, so they don't hold between two nodes that write at the same time. By default all writes go to the one writer, which prevents that.",
			"Even with a named balancer, the one writer gets SERIALIZABLE transactions, row and advisory locks, `LOCK`, `LISTEN`, `NOTIFY` and large objects. It also gets what may hide a lock: calls of your own functions, `CALL`, `DO`, named prepared statements and schema changes.",
			"It also gets work after which a session can't move: `SET`, temporary tables, `BEGIN` as SQL, `Acquire` and `conn.Raw`.",
			"Process IDs and OIDs hold on only one node, so `pg_backend_pid()` and queries of the catalog go to the one writer. A transaction that has begun on another node gets that node's OIDs. The driver corrects the OIDs of the types that `AfterConnect` registers.",
			"Once a transaction has failed because it needed a lock on another node, the pool begins all transactions on the one writer.",
			"If SERIALIZABLE is the sessions' default, or `multimaster.wait_peer_commits` is off, a named balancer spreads nothing. `WithNode` overrides that.",
			"Only one database is replicated. In any other database, the nodes are unrelated PostgreSQL servers.",
			"Nodes belong together if their `mtm.cluster_nodes` have a connection string in common. If the role may not read that table, the driver can't tell two multimaster clusters apart.",
			"`commit_fence=xid` is refused, because a transaction ID belongs to one node. `commit_fence=table` works.",
		},
		Sources: []string{"https://github.com/postgrespro/mmts/blob/master/src/commit.c"},
	}
}

// discardAll is the only reset that multimaster keeps on the node. It replicates the commands of
// postgresReset, which form a transaction block, like a schema change.
const discardAll = "discard all"

// multimasterNotOnline begins the error with which a node refuses every transaction, also that of Identity.
const multimasterNotOnline = "[MTM] multimaster node is not online"

// multimasterCluster returns the first column of Identity. A server has the publication once it
// is a node of a cluster; the extension alone replicates nothing.
func multimasterCluster(system string) string {
	return "case when exists (select from pg_catalog.pg_publication where pubname = 'multimaster') and not exists (" +
		"select from pg_catalog.pg_class t join pg_catalog.pg_namespace n on n.oid = t.relnamespace where n.nspname = 'mtm' " +
		"and t.relname = 'cluster_nodes' and pg_catalog.has_schema_privilege(n.oid, 'usage') and pg_catalog.has_table_privilege(t.oid, 'select')" +
		") then 'multimaster' else " + system + " end"
}

// multimasterPeers gives digests, because a connection string may hold a password.
const multimasterPeers = "select null::pg_catalog.bool, pg_catalog.string_agg(pg_catalog.encode(pg_catalog.sha256(" +
	"pg_catalog.textsend(n.conninfo)), 'hex'), ',' order by n.id) from mtm.cluster_nodes n"

// serializableByDefault is the first column of SessionCheck.
const serializableByDefault = "case when pg_catalog.current_setting('default_transaction_isolation') = 'serializable' " +
	"then 'default_transaction_isolation is serializable' end"
