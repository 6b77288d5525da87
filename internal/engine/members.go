package engine

import "strings"

// Members says how a server is asked for the nodes of its cluster.
type Members struct {
	// Query gives a row for each node, with the columns that docs/guides/discovery.md describes.
	// It is empty if the engine keeps no such list.
	Query string
	// Mesh is set if a server knows only itself and the nodes whose changes it receives.
	// The columns are then a connection string, which may hold a password, the zone, the
	// node's ID, whether it is the server itself, and whether the subscription is enabled.
	Mesh bool
	// ConnStrings is set if the query gives connection strings, which may hold passwords.
	ConnStrings bool
	// Coordinator is set if a row with an empty address stands for a coordinator that the
	// catalog doesn't list.
	Coordinator bool
	// Instances is set if the query gives identifiers, which are the first labels of host names.
	Instances bool
	// Needs names what a role must have to run Query, for the text of an error.
	Needs string
}

// Members returns how the profile's servers are asked for the nodes of their cluster.
//
// The queries of CockroachDB, YugabyteDB and Spock are tested on PostgreSQL tables with those engines' columns.
func (p Profile) Members() Members {
	switch p.Name {
	case "simnode":
		return Members{Query: "show simnode.nodes"}
	case "aurora":
		return Members{Query: auroraMembers, Instances: true}
	case "cockroachdb":
		return Members{Query: cockroachMembers, Needs: "the right to read crdb_internal and, from v26.1 on, the setting allow_unsafe_internals"}
	case "yugabyte":
		return Members{Query: "select host, port, zone from yb_servers() where node_type = 'primary'"}
	case "citus":
		return Members{Query: citusMembers, Coordinator: true}
	case "multimaster":
		return Members{
			Query: "select n.conninfo from mtm.cluster_nodes n order by n.id", ConnStrings: true,
			Needs: "USAGE on the schema mtm and SELECT on its table cluster_nodes",
		}
	case "spock":
		return meshMembers("spock", "n.location")
	case "pglogical":
		return meshMembers("pglogical", "null::pg_catalog.text")
	default:
		return Members{}
	}
}

// cockroachMembers reads what the server knows by gossip, which needs no other node. A
// locality is a list such as region=us-east1,zone=us-east1-b.
const cockroachMembers = "select n.advertise_sql_address, coalesce(" +
	"substring(n.locality, '(?:^|,)(?:zone|az|availability-zone)=([^,]+)'), substring(n.locality, '(?:^|,)region=([^,]+)')) as zone " +
	"from crdb_internal.gossip_nodes n join crdb_internal.gossip_liveness l on l.node_id = n.node_id " +
	"where not l.decommissioning and not l.draining"

// meshMembers lists the server and its providers from the catalog that pglogical and
// Spock have in common. A provider counts once the first copy from it is ready.
func meshMembers(schema, zone string) Members {
	query := "select i.if_dsn, " + zone + ", n.node_id, n.node_id = l.node_id, " +
		"i.if_id = l.node_local_interface or exists (select from @.subscription s where s.sub_origin_if = i.if_id and s.sub_enabled) " +
		"from @.local_node l, @.node n join @.node_interface i on i.if_nodeid = n.node_id " +
		"where i.if_id = l.node_local_interface or i.if_id in (" +
		"select s.sub_origin_if from @.subscription s join @.local_sync_status y on y.sync_subid = s.sub_id " +
		"where y.sync_relname is null and y.sync_status = 'r')"
	needs := "USAGE on the schema " + schema + " and SELECT on its tables node, node_interface, local_node, subscription and local_sync_status"
	return Members{Query: strings.ReplaceAll(query, "@", schema), Mesh: true, Needs: needs}
}
