package engine

// Each predicate names the difference that matters to its callers, so that they never ask for an engine by
// its name. What the manual shows is a field of Profile instead. Check each trait when you add an engine.

// IsPlainPostgres reports whether the engine is PostgreSQL without an extension or a service that has a profile.
// Only there do recovery and the default access mode alone decide whether a server takes writes.
func (p *Profile) IsPlainPostgres() bool { return p.Name == "postgres" }

// HasWALPositions reports whether PostgreSQL's functions of the write-ahead log tell what a server has.
func (p *Profile) HasWALPositions() bool { return p.Name == "postgres" || p.Name == "citus" }

// HidesReplicaPositions reports whether the engine has shared storage in place of PostgreSQL's write-ahead log,
// so that no function tells what a replica has.
func (p *Profile) HidesReplicaPositions() bool { return p.Name == "aurora" }

// IsSimulator reports whether the engine is the simulator, which may have positions and transaction IDs of its own.
func (p *Profile) IsSimulator() bool { return p.Name == "simnode" }

// HasClusterWideTxStatus reports whether pg_xact_status tells a transaction's outcome for all nodes, and the log's
// positions show whether its ID may have been reused.
func (p *Profile) HasClusterWideTxStatus() bool {
	return p.Name == "postgres" || p.Name == "citus" || p.Name == "simnode"
}

// HasPostgresCatalog reports whether the engine has PostgreSQL's subscriptions and foreign tables.
func (p *Profile) HasPostgresCatalog() bool { return p.Timeline != "" || p.Name == "aurora" }

// WorksBehindPgpool reports whether Pgpool-II can use the engine's standbys.
func (p *Profile) WorksBehindPgpool() bool {
	return p.Name == "postgres" || p.Name == "citus" || p.Name == "aurora"
}

// HidesAdvisoryLocks reports whether pg_locks refuses ordinary roles, and omits young locks for the others.
func (p *Profile) HidesAdvisoryLocks() bool { return p.Name == "yugabyte" }

// CommitsAtRelease reports whether the RELEASE of a certain savepoint commits the transaction; see
// stmtclass.Info.CommitsEarly.
func (p *Profile) CommitsAtRelease() bool { return p.Name == "cockroachdb" }

// HasDedicatedSessions reports whether each connection has a session of its own, without a process ID that shows it.
func (p *Profile) HasDedicatedSessions() bool { return p.Name == "dsql" }

// MayPassForPostgres reports whether the engine's logins can look like PostgreSQL's. A server that isn't
// known to have such an engine may so need a query that tells.
func (p *Profile) MayPassForPostgres() bool { return p.Name == "dsql" }

// CanRecordWriter reports whether the engine's servers are PostgreSQL, and each decides its own commits. Only
// they can keep the records by which a mesh elects its writer.
func (p *Profile) CanRecordWriter() bool { return (p.HasPostgresCatalog() || p.Mesh) && !p.Quorum }

// AlwaysReplicatesBothWays reports whether the engine is a mesh although its servers show no subscriptions.
func (p *Profile) AlwaysReplicatesBothWays() bool { return p.Name == "pgactive" || p.Name == "pgd" }
