package engine

// simnode is the profile of the simulated cluster of this repository. A node
// that can't even answer reads fails its probe with 57P03; one that hears no
// majority of the others answers reads, as current as any, and no writes.
func simnode() Profile {
	return Profile{
		Name:                 "simnode",
		Probe:                "show simnode.role",
		Roles:                true,
		ClusterParameter:     "simnode.cluster_id",
		NodeParameter:        "simnode.node_id",
		Reset:                postgresReset,
		ResetKeepingSettings: postgresResetKeepingSettings,
		Fence: Support{
			Valid: true,
			Why:   "every write is certified by a majority of the nodes and decided by one log",
		},
		Causality: Support{
			Valid: true,
			Why:   "in strict mode an answer waits until no node can serve an older state (rules 12 to 15 of the protocol)",
		},
		NodeLocalRowLocks: true,
		LockTimeout:       true,
		Sources:           []string{"docs/internals/protocol.md"},
	}
}

// simnodeOverPostgres is the profile of a simulated cluster whose nodes pass their clients
// on to one PostgreSQL server. Its sessions are that server's.
func simnodeOverPostgres() Profile {
	p := simnode()
	p.Processes = true
	p.NodeLocalRowLocks = false
	p.Fence.Why = "one PostgreSQL server decides every commit"
	p.Causality.Why = "all nodes read from one PostgreSQL server"
	return p
}

// simnodeSingleWriter is the profile of a simulated cluster with one writer and its replicas.
func simnodeSingleWriter() Profile {
	p := simnode()
	p.SharedStorage = true
	p.NodeLocalRowLocks = false
	p.Progress = "select pg_catalog.pg_is_in_recovery(), pg_catalog.current_setting('simnode.replica_lag_ms')"
	p.Fence.Why = "one writer decides a unique key, and a failover loses no commit"
	p.Causality.Why = "all writers are one server"
	return p
}
