package engine

// citus is the profile of Citus, found by its extension. Each node is a PostgreSQL server
// with a system identifier, and perhaps standbys, of its own.
func citus() Profile {
	p := postgres()
	p.Name = "citus"
	p.Peers = citusPeers
	p.Progress = postgresProgress("'', '', false, false") // subscriptions move shards here; they copy no node
	p.CommitsInParts = true
	p.Fence.Why = "the coordinator commits last; but a worker may commit before it, so what the coordinator hasn't committed stays unknown"
	p.Fence.Limit = "The fence confirms the coordinator's commit. A crashed worker's part may then be only prepared, " +
		"and stays invisible until the coordinator recovers it. " + p.Fence.Limit
	p.Causality.Why = "the coordinator answers when the workers that it can reach have committed"
	p.Causality.Limit = "A token doesn't cover the part of a commit that a crashed worker has only prepared. Reads miss that part until " +
		"the coordinator recovers it, by default for up to a minute after the worker is back (`citus.recover_2pc_interval`). " +
		"A token has only the coordinator's position, so it doesn't cover reads on the workers' standbys (`citus.use_secondary_nodes`). " +
		p.Causality.Limit
	p.Limits = []string{
		"The coordinator gets all work unless the program names a balancer, a key or a node ([several-writers.md](../../docs/guides/several-writers.md#citus)).",
		"The coordinator comes first even with `writer_order=listed`.",
		"If work is spread, schema changes, `LOCK`, advisory locks, large objects, notifications, `DO`, `CALL`, your own functions and raw connections wait for the coordinator. `SET`, `COPY`, `nextval` and queries of the catalog use a worker only while the coordinator is down.",
		"A statement that a worker refuses, for a table that it lacks for example, moves to the coordinator for good. If it isn't the first of its transaction, the program gets the worker's error instead.",
		"The commit fence and causality tokens need a list with one Citus node, which may have standbys.",
		"Nodes belong together if their `pg_dist_node` have an address in common. A worker without metadata counts as another cluster.",
	}
	p.Sources = append([]string{
		"https://github.com/citusdata/citus/blob/main/src/backend/distributed/transaction/transaction_management.c",
		"https://github.com/citusdata/citus/blob/main/src/backend/distributed/README.md",
	}, p.Sources...)
	return p
}

// citusPeers lists no addresses of a server by itself, which calls itself localhost.
const citusPeers = "select (select g.groupid = 0 from pg_catalog.pg_dist_local_group g), " +
	"case when pg_catalog.count(*) filter (where n.groupid <> 0) > 0 " +
	"then pg_catalog.string_agg(pg_catalog.concat(n.nodename, ':', n.nodeport), ',') end from pg_catalog.pg_dist_node n"

// citusMembers lists the nodes that can run any query: those with current metadata. The
// coordinator is in the catalog only after citus_set_coordinator_host.
const citusMembers = "with listed as (select n.nodename, n.nodeport, n.groupid from pg_catalog.pg_dist_node n " +
	"where n.isactive and n.noderole = 'primary' and (n.groupid = 0 or n.hasmetadata and n.metadatasynced) " +
	"and exists (select from pg_catalog.pg_dist_node w where w.groupid <> 0)) " +
	"select nodename, nodeport as port from listed union all select '', null where not exists (select from listed where groupid = 0)"
