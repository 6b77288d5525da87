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
		Reset: "reset all", // a role lasts only for its transaction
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
			"An endpoint is a single node, although many servers are behind it ([deploying.md](../guides/deploying.md#one-name-for-several-servers)). List one endpoint for each Region.",
			"A login with an expired token is refused with 28000, or with 08006, which isn't documented. The driver then calls `Config.BeforeConnect` for a new token; the node stays up.",
			"Logins are limited to 100 a second. After a refusal (53400) the driver waits for less than half a second before it opens another connection to the endpoint.",
			"The driver recognises Aurora DSQL only by the host name. Set `engine=dsql` if you connect through a tunnel or by another name.",
			"Whether the server supports `RESET ROLE` isn't documented. If it doesn't, the driver opens a new connection after each session that has left something behind.",
		},
		Fence: Support{
			Valid: true,
			Why:   "the adjudicators of a commit decide a key once for all endpoints",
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
