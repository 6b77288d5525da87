package engine

// aurora is the profile of Amazon Aurora PostgreSQL: one writer and its replicas on one volume.
// It refuses the functions of the write-ahead log, so nothing here calls them.
func aurora() Profile {
	return Profile{
		Name:             "aurora",
		Probe:            postgresProbe("", settingsView),
		ProbeFallback:    postgresProbe("", settingsFunction),
		Roles:            true,
		SharedStorage:    true,
		Progress:         "select r, " + auroraLag + ", " + auroraSubscriptions + " from pg_catalog.pg_is_in_recovery() r",
		ProgressFallback: "select r, " + auroraLag + " from pg_catalog.pg_is_in_recovery() r",
		Identity: "select c.system_identifier::pg_catalog.text, pg_catalog.aurora_db_instance_identifier(), null::pg_catalog.text as extensions " +
			"from pg_catalog.pg_control_system() c",
		IdentityFallback:     "select null::pg_catalog.text, pg_catalog.aurora_db_instance_identifier(), null::pg_catalog.text as extensions",
		Reset:                postgresReset,
		ResetKeepingSettings: postgresResetKeepingSettings,
		Fence: Support{
			Valid: true,
			Why:   "one writer decides a unique key, and a failover within the Region keeps the storage",
			Limit: "An unplanned failover of a global database to another Region can lose commits, including those that the fence has confirmed.",
		},
		Causality: Support{
			Valid: true,
			Why:   "an operation with a token that has a write runs on the writer",
			Limit: "An unplanned failover of a global database to another Region can lose commits, and with them a token's writes. Reads then succeed without them.",
		},
		ForeignTables: true,
		LockTimeout:   true,
		Processes:     true,
		Limits: []string{
			"The driver finds the instances from the cluster endpoint, and follows a promotion without DNS ([deploying.md](../../docs/guides/deploying.md#auroras-instances)).",
			"The instances' names are derived only in AWS's domains. With a look-alike alias such as `db.cluster-shop.example`, `discover=auto` keeps the alias as the only node and warns once, and the requests of `discover=sql` fail.",
			"After a Blue/Green switchover no member takes writes, so the driver queries the hosts of the data source name again on new connections. It also follows if the new instances have another system identifier, and logs a warning.",
			"`commit_fence=xid` is refused, because Aurora has no functions of the write-ahead log. `commit_fence=table` works.",
		},
		Sources: []string{
			"https://docs.aws.amazon.com/AmazonRDS/latest/AuroraUserGuide/aurora_replica_status.html",
			"https://docs.amazonaws.cn/en_us/AmazonRDS/latest/AuroraUserGuide/aurora-global-database-disaster-recovery.html",
			"https://github.com/aws/aws-advanced-go-wrapper",
		},
	}
}

// auroraMarker is a function that only Aurora has. Identity lists it among the extensions.
const auroraMarker = "aurora_replica_status"

// auroraLag is a replica's own lag. An instance may be listed more than once, so the
// newest row with a lag counts. Rows of the last five seconds are equally current, as is a row
// without a time, which least ignores. Of these the greatest lag counts.
const auroraLag = "case when r then (select s.replica_lag_in_msec from pg_catalog.aurora_replica_status() s " +
	"where s.server_id = pg_catalog.aurora_db_instance_identifier() and s.replica_lag_in_msec is not null " +
	"order by least(s.last_update_timestamp, pg_catalog.now() - interval '5 seconds') desc, s.replica_lag_in_msec desc limit 1) end"

// auroraSubscriptions describes a writer's logical replication: the slots that it reads, its own, and whether an
// enabled subscription isn't streaming.
const auroraSubscriptions = "case when not r then " + upstreamSlots + " end, case when not r then " + ownSlots + " end, " +
	"not r and exists (select from pg_catalog.pg_subscription s where s.subenabled and s.subdbid = " + databaseID + " and not exists (" +
	"select from pg_catalog.pg_stat_subscription w where w.subid = s.oid and w.relid is null and w.received_lsn is not null))"

// auroraMembers leaves out instances that have been silent for five minutes: a deleted one stays
// listed for a while. The instance that answers may have no time of its own.
const auroraMembers = "select s.server_id from pg_catalog.aurora_replica_status() s where s.session_id = 'MASTER_SESSION_ID' " +
	"or s.last_update_timestamp is null or s.last_update_timestamp > pg_catalog.now() - interval '5 minutes'"
