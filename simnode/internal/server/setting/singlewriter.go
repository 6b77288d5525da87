package setting

// KeyReplicaLag is a setting of the nodes of a cluster with a single writer.
const KeyReplicaLag = "simnode.replica_lag_ms"

// WithSingleWriter adds the settings of a node in a cluster with a single writer to c and returns c.
func (c Catalogue) WithSingleWriter(endpoint string, standby bool) Catalogue {
	c.add(Definition{"simnode.cluster_endpoint", endpoint, true, nil, "Shows the address that leads to the writer."})
	c.add(Definition{KeyReplicaLag, "0", false, nil, "Shows the age of the oldest commit that this node lacks."})
	if standby {
		c.setBoot("in_hot_standby", "on")
	}
	return c
}

// WithAurora adds the settings by which clients recognise Aurora to c and returns c. The node no
// longer announces its identity at the login, so that clients must find it as they would on Aurora.
func (c Catalogue) WithAurora() Catalogue {
	c.add(Definition{"rds.extensions", "aurora_stat_utils", false, nil, "Shows the extensions that the service provides."})
	c.add(Definition{"port", "5432", false, nil, "Shows the port that all instances have in Aurora's host names."})
	c.hideIdentity()
	return c
}

// hideIdentity keeps the node from announcing at the login that it is simulated.
func (c Catalogue) hideIdentity() {
	for _, key := range []string{"simnode.cluster_id", "simnode.node_id", "simnode.version"} {
		c.own[key].report = false
	}
}
