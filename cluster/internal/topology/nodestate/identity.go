package nodestate

import (
	"math"
	"slices"
	"strconv"
	"strings"
)

// Identity is what a server reports about itself. An empty string is unknown and matches
// everything.
type Identity struct {
	// Engine is the name of the server's profile.
	Engine string
	// Cluster is the same on all servers of a cluster.
	Cluster string
	// Server differs between servers, and between two runs of a PostgreSQL server.
	Server string
	// Peers has the comma-separated addresses of all servers; see engine.Profile.Peers.
	Peers string
	// Coordinator and Worker are set only in a cluster that has a coordinator, and never both.
	Coordinator, Worker bool
}

// Foreign reports whether two servers are known to belong to different clusters.
func (id Identity) Foreign(other Identity) bool {
	if id.Cluster == "" || other.Cluster == "" || id.Cluster == other.Cluster {
		return false
	}
	if id.Engine == other.Engine && (id.HidesCluster() && other.Peers != "" || other.HidesCluster() && id.Peers != "") {
		return false
	}
	theirs := strings.Split(other.Peers, ",")
	return !slices.ContainsFunc(strings.Split(id.Peers, ","), func(addr string) bool { return addr != "" && slices.Contains(theirs, addr) })
}

// HidesCluster reports whether the server tells only the engine of its cluster; see engine.Profile.Peers.
func (id Identity) HidesCluster() bool { return id.Cluster == id.Engine }

// startTime returns when the server started, in microseconds by its own clock, or else a time after
// all others. Server ends in a timestamptz in its binary form, unless the engine tells none.
func (id Identity) startTime() (micros int64, known bool) {
	_, digits, _ := strings.Cut(id.Server, `/\x`)
	bits, err := strconv.ParseUint(digits, 16, 64)
	if err != nil {
		return math.MaxInt64, false
	}
	return int64(bits), true
}

// sameServer reports whether two identities are known to be those of one server.
func (id Identity) sameServer(other Identity) bool {
	return id.Server != "" && id.Server == other.Server && id.Cluster == other.Cluster && id.Engine == other.Engine
}

// Mismatch names two nodes that belong to different clusters, and those clusters. NodeB is the
// node that is refused. The zero value is no mismatch.
type Mismatch struct{ NodeA, ClusterA, NodeB, ClusterB string }

// Found reports whether m is a mismatch.
func (m Mismatch) Found() bool { return m.NodeB != "" }
