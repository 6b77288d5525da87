package engine

// cockroachdb is the profile of CockroachDB. An ambiguous commit is 40003
// there, which is PostgreSQL's own code for it. Identity is refused with 42501
// where crdb_internal is closed to applications; the server is used without it then.
//
// RESET ALL doesn't reset the role. SET SESSION AUTHORIZATION DEFAULT does; CockroachDB
// knows no other form of that command.
func cockroachdb() Profile {
	const resetKeepingSettings = "close all; discard sequences; discard temp"
	return Profile{
		Name:                 "cockroachdb",
		Probe:                "select 1",
		Identity:             "select crdb_internal.cluster_id()::text, crdb_internal.node_id()::text, null::text",
		Reset:                "set session authorization default; reset all; " + resetKeepingSettings,
		ResetKeepingSettings: resetKeepingSettings,
		ReadGuard:            ReadGuard{AsOfSystemTime: true},
		Fence: Support{
			Valid: true,
			Why:   "a unique key belongs to one range, which decides by Raft",
			Limit: "Replication to another cluster is asynchronous. A failover to that cluster can lose commits, including those that the fence has confirmed.",
		},
		Causality: Support{
			Valid: true,
			Why:   "reads of a key see every commit of it that was answered before, within the clock offset limit",
			Limit: "Follower reads (`AS OF SYSTEM TIME`, `default_transaction_use_follower_reads`) can miss a token's writes, " +
				"and a failover to another cluster can lose them.",
		},
		CommitsBeforeSchemaChange: true,
		NoReadOnlyNodes:           true,
		LockTimeout:               true,
		Limits: []string{
			"A schema change inside a transaction commits the statements before it (`autocommit_before_ddl`, on by default from v25.1 on), so `RunTx` doesn't run such a transaction again.",
			"`RELEASE SAVEPOINT cockroach_restart` and `SHOW COMMIT TIMESTAMP` commit the transaction, so any later failure leaves the outcome unknown. With `force_savepoint_restart` every `RELEASE` does; the driver sees that setting in the data source name and in a statement, but not in a login hook or in the defaults of a role.",
			"With `default_transaction_use_follower_reads`, a read is a follower read in its first attempt and in a repetition alike.",
			"`XXA00` means that a transaction was committed, but one of its schema changes failed afterwards.",
			"`XXUUU` is an error of unknown cause. The driver takes it for an error of the statement and not of the node.",
			"If applications may not read `crdb_internal` (`allow_unsafe_internals`), the driver can't recognise two names of one node, or nodes of different clusters.",
			"The driver treats `UPSERT` like `INSERT`, and `USE` like `SET`.",
			"A changefeed without a sink delivers each row at once. `Query` returns with the first row. Cancel its context before you close the rows, because `Close` waits for the last one.",
			"An error of a running `BACKUP`, `RESTORE`, `IMPORT` or `EXPORT` outside a transaction leaves the outcome unknown, because its job or its files may remain.",
		},
		Sources: []string{
			"https://www.cockroachlabs.com/docs/stable/transaction-retry-error-reference",
			"https://www.cockroachlabs.com/docs/stable/common-errors#result-is-ambiguous",
			"https://www.cockroachlabs.com/docs/stable/architecture/transaction-layer",
			"https://www.cockroachlabs.com/docs/stable/session-variables",
			"https://www.cockroachlabs.com/docs/stable/crdb-internal",
			"https://www.cockroachlabs.com/docs/v26.3/cursors",
			"https://www.cockroachlabs.com/docs/v26.3/as-of-system-time",
			"https://www.cockroachlabs.com/docs/v25.2/sql-statements",
			"https://www.cockroachlabs.com/docs/v25.2/set-vars",
			"https://www.cockroachlabs.com/docs/v25.2/changefeed-for",
			"https://github.com/cockroachdb/cockroach/blob/master/pkg/sql/pgwire/pgcode/codes.go",
			"https://github.com/cockroachdb/cockroach/blob/master/pkg/sql/set_session_authorization.go",
		},
	}
}
