package engine

import (
	"time"
)

// dsql is the profile of Amazon Aurora DSQL: optimistic, so nothing ever waits
// for a lock, and conflicts show at COMMIT as 40001 with OC000 (data) or OC001
// (schema) in the message.
//
// A login with a token that has expired, or that allows something else, is refused
// with 28000 or with 08006, which everywhere else is a lost connection.
func dsql() Profile {
	return Profile{
		Name:  "dsql",
		Probe: "select 1 as anywriter_probe", // the name tells it from an application's statement
		Reset: "reset /* anywriter */ all",   // a role lasts only for its transaction
		Dialect: Dialect{
			Conflicts:     []string{"OC000", "OC001"},
			Credentials:   []string{"08006"},
			FaultsInDoubt: true,
			Unavailable:   []string{"server unavailable"},
		},
		SessionLife: time.Hour,
		// 30 s: a login, with TLS and a token, takes less than a hundredth of that.
		IdleTimeout:    30 * time.Second,
		ExclusiveDDL:   true,
		RowLimit:       3000,
		PartialCatalog: true,
		Administrator:  "admin",
		Limits: []string{
			"This profile is modelled on DSQL as of November 2026.",
			"An endpoint is a single node, although many servers are behind it ([proxies.md](../../docs/guides/proxies.md#one-name-for-several-servers)). List one endpoint for each Region.",
			"A login with an expired token is refused with 28000, or with 08006, which isn't documented. The driver then calls `Config.BeforeConnect` for a new token; the node stays up.",
			"Logins are limited to 100 a second. After a refusal (53400) the driver waits for less than half a second before it opens another connection to the endpoint.",
			"The driver recognises an endpoint by its host name (`*.dsql.*.on.aws`, `*.dsql-*.*.on.aws` or `*.dsql-*.*.vpce.amazonaws.com`) or by the option `amzn-cluster-id`. Otherwise it asks a server of version 16 for `version()`, which must be exactly `PostgreSQL 16`, and then for `sys.dsql_major_version()`. With `engine=dsql`, 08006 counts as an expired token even before the first login through a tunnel.",
			"A transaction with DDL gets no fence row, because the server forbids the mixture. Neither does one that shows no change of rows but has another utility command, such as `AWS IAM GRANT` or `CALL`, or has used the `*pgx.Conn`. If the response to such a COMMIT is lost, the outcome stays unknown.",
			"The fence's row counts towards the limit of 3,000 changed rows. A transaction whose command tags add up to 3,000 commits without the fence. An autocommit statement that leaves no room for the row is rolled back and sent again without it. Tags don't count cascades or writes in `WITH`, so a transaction that reaches exactly 3,000 rows that way fails with 54000. `WithCommit` saves no round trip in a fenced transaction.",
			"The fence table may belong to `admin`, which counts as the database's owner. A role that a transaction takes with `SET LOCAL ROLE` needs the privileges on that table too.",
			"It is unknown what unsupported catalogs return. The driver never reads `pg_database`. Before it calls a lost read aborted, it asks `pg_proc` whether a function of yours has the name of a built-in one, and takes a refusal for no. If such a function writes, [call it with its schema](../../docs/reference/guarantees.md#hidden-writes).",
			"It is unknown whether `RESET ROLE` runs, so the reset leaves it out: the server has only `SET LOCAL ROLE`. Don't set `engine=dsql` for PostgreSQL, where a role would outlast the reset. With login hooks, the reset also sends `DEALLOCATE ALL`.",
		},
		Fence: Support{
			Valid: true,
			Why:   "the adjudicators of a commit decide a key once for all endpoints",
			Limit: "A transaction with DDL or with 3,000 changed rows isn't fenced, so its outcome stays unknown if the response to its COMMIT is lost.",
		},
		Causality: Support{
			Valid: true,
			Why:   "reads are at a current timestamp and see every commit answered before, in every Region",
		},
		Sources: []string{
			"https://docs.aws.amazon.com/aurora-dsql/latest/userguide/working-with-concurrency-control.html",
			"https://docs.aws.amazon.com/aurora-dsql/latest/userguide/working-with-postgresql-compatibility.html",
			"https://docs.aws.amazon.com/aurora-dsql/latest/userguide/CHAP_quotas.html",
			"https://docs.aws.amazon.com/aurora-dsql/latest/userguide/troubleshooting.html",
			"https://docs.aws.amazon.com/aurora-dsql/latest/userguide/privatelink-managing-clusters.html",
		},
	}
}
