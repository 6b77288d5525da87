package engine

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

var update = flag.Bool("update", false, "write engine-profiles.md, and the table of docs/reference/engines.md")

// TestDocument compares the generated pages with the profiles.
func TestDocument(t *testing.T) {
	for _, p := range All() {
		for _, source := range p.Sources {
			require.NotEmpty(t, topics[source], source)
		}
	}
	const manual, begin, end = "../../docs/reference/engines.md", "<!-- engines -->\n", "<!-- /engines -->"
	text, err := os.ReadFile(manual)
	require.NoError(t, err)
	before, rest, _ := strings.Cut(string(text), begin)
	_, after, found := strings.Cut(rest, end)
	require.True(t, found, "%s lacks the marks of its table", manual)

	for page, want := range map[string]string{
		manual:               before + begin + summaryTable() + end + after,
		"engine-profiles.md": introduction + profileSections(),
	} {
		if *update {
			require.NoError(t, os.WriteFile(page, []byte(want), 0o644))
		}
		got, err := os.ReadFile(page)
		require.NoError(t, err)
		require.Equal(t, want, string(got), "run go test ./internal/engine -run TestDocument -update")
	}
}

const introduction = `<!-- Generated from the profiles in this folder by: go test ./internal/engine -run TestDocument -update -->

# Engine profiles

This page says what the driver assumes about each engine, and names its sources. The manual's page on [engines](../../docs/reference/engines.md) says which products were tried, and has the limits that a program can act on.

On every engine, 40001 and 40P01 are conflicts. Session state is reset as for [postgres](#postgres) unless a section says otherwise.
`

// summaryTable renders a table with a row for each profile.
func summaryTable() string {
	var b strings.Builder
	b.WriteString("| engine | found by | commit fence | causality tokens |\n|---|---|---|---|\n")
	for _, p := range All() {
		fmt.Fprintf(&b, "| [`%s`](../../internal/engine/engine-profiles.md#%s) | %s | %s | %s |\n",
			p.Name, p.Name, foundBy(p.Name), summary(p.Fence), summary(p.Causality))
	}
	return b.String()
}

// profileSections renders a section for each profile.
func profileSections() string {
	var b strings.Builder
	for _, p := range All() {
		fmt.Fprintf(&b, "\n### %s\n\n", p.Name)
		fmt.Fprintf(&b, "- Commit fence: %s\n", details(p.Fence))
		if p.Causality != p.Fence {
			fmt.Fprintf(&b, "- Causality tokens: %s\n", details(p.Causality))
		}
		fmt.Fprintf(&b, "- Roles are found by %s.\n", roles(p))
		if more := p.Dialect.Conflicts; len(more) > 0 {
			fmt.Fprintf(&b, "- Errors with %s in their message are conflicts too.\n", strings.Join(more, " or "))
		}
		if p.Dialect.FaultsInDoubt {
			b.WriteString("- The codes 58xxx and XX000 at a commit leave its outcome unknown.\n")
		}
		if texts := p.Dialect.Unavailable; len(texts) > 0 {
			fmt.Fprintf(&b, "- XX000 with %q is temporary. The driver retries the work after a backoff if it has had no effect, and keeps the connection. "+
				"After a commit or an autocommit write, only the commit fence can show that.\n", strings.Join(texts, " or "))
		}
		b.WriteString(quorumErrors(p))
		b.WriteString(readGuard(p.ReadGuard))
		if p.IdleTimeout > 0 {
			fmt.Fprintf(&b, "- By default an [unused pool](../../docs/guides/pools.md#unused-pools) stops probing and closes all connections after %.0f s, "+
				"so that the cluster can scale down. `min_idle` overrides that, and `pool_max_conn_idle_time` sets how long the idle connections stay.\n", p.IdleTimeout.Seconds())
		}
		if p.SessionLife > 0 {
			ours := p.ConnLifetime(p.SessionLife)
			fmt.Fprintf(&b, "- The server ends a session after %.0f minutes. The driver replaces its connection after %.0f to %.0f minutes.\n",
				p.SessionLife.Minutes(), ours.Minutes(), (ours + ours/5).Minutes())
		}
		for _, limit := range p.Limits {
			fmt.Fprintf(&b, "- %s\n", limit)
		}
		if len(p.Sources) > 0 {
			fmt.Fprintf(&b, "- Sources: %s.\n", links(p))
		}
		b.WriteString(reset(p))
	}
	return b.String()
}

// quorumErrors says what the driver does after each kind of error that it knows by its message.
func quorumErrors(p Profile) (text string) {
	for _, kind := range []struct {
		messages []string
		effect   string
	}{
		{p.Dialect.NotOnline, fmt.Sprintf("the node gets no work until it answers a probe, and the refused work is retried. "+
			"If no node is online, work without a deadline waits for at least %.0f s", p.Reconfiguration.Seconds())},
		{p.Dialect.Rejected, "the commit is rolled back. It is retried as a conflict, unless the code is of class 0A, 22, 25, 3F or 42"},
		{p.Dialect.Interrupted, "the commit is rolled back, and is retried after a pause"},
		{p.Dialect.Undecided, "the outcome is unknown"},
	} {
		for _, message := range kind.messages {
			text += fmt.Sprintf("- After `%s`, %s.\n", message, kind.effect)
		}
	}
	return text
}

// readGuard says how the engine's repeated and hedged reads differ from PostgreSQL's.
func readGuard(g ReadGuard) (text string) {
	const reads = "[repeated or hedged read](../../docs/reference/guarantees.md#hidden-writes)"
	const untried = "This follows the engine's documents, and hasn't been tried on a server.\n"
	if g.Setting != "" {
		text += fmt.Sprintf("- A %s runs in a read-only transaction, which could read the past. So the driver begins it with `%s`. %s", reads, g.Setting, untried)
	}
	if g.AsOfSystemTime {
		text += fmt.Sprintf("- A %s with `AS OF SYSTEM TIME` runs without the driver's read-only transaction, which would refuse the clause. Such a statement can't write. %s", reads, untried)
	}
	return text
}

func summary(s Support) string {
	if s.Limit != "" {
		return yes(s) + ", with limits"
	}
	return yes(s)
}

func details(s Support) string {
	return strings.TrimSpace(fmt.Sprintf("%s, because %s. %s", yes(s), s.Why, s.Limit))
}

func yes(s Support) string {
	if s.Valid {
		return "yes"
	}
	return "no"
}

func roles(p Profile) string {
	switch {
	case p.Timeline != "":
		return "the probe and the timeline"
	case p.NoReadOnlyNodes:
		return "nothing: all nodes are writers"
	case p.Roles:
		return "the probe"
	default:
		return "a refused write (25006)"
	}
}

// reset gives the commands that undo a session's state, one a line, unless they are PostgreSQL's.
func reset(p Profile) string {
	if p.Reset == postgres().Reset && p.Name != "postgres" {
		return ""
	}
	commands, block, _ := strings.Cut(strings.TrimSuffix(p.Reset+"; "+p.AfterReset, "; "), "do $$")
	text := strings.ReplaceAll(commands, "; ", ";\n  ")
	if block != "" {
		text += "do $$" + block
	}
	return "- Session state is reset with\n\n  ```sql\n  " + text + "\n  ```\n"
}

// topics says which claims of a profile each of its sources is for.
var topics = map[string]string{
	"https://www.postgresql.org/docs/15/index-unique-checks.html":                                               "unique keys",
	"https://www.postgresql.org/docs/15/protocol-flow.html":                                                     "commits and errors in the protocol",
	"https://www.postgresql.org/docs/15/functions-info.html":                                                    "identity and timeline",
	"https://www.postgresql.org/docs/15/hot-standby.html":                                                       "roles",
	"https://www.postgresql.org/docs/15/mvcc-serialization-failure-handling.html":                               "codes of conflicts",
	"https://www.postgresql.org/docs/15/sql-discard.html":                                                       "session state",
	"https://github.com/citusdata/citus/blob/main/src/backend/distributed/transaction/transaction_management.c": "the order of commits",
	"https://github.com/citusdata/citus/blob/main/src/backend/distributed/README.md":                            "schema changes, queries from any node and recovery of prepared transactions",
	"docs/internals/protocol.md":                                                                                "the protocol",
	"https://docs.aws.amazon.com/AmazonRDS/latest/AuroraUserGuide/aurora_replica_status.html":                   "instances and lag",

	"https://docs.amazonaws.cn/en_us/AmazonRDS/latest/AuroraUserGuide/aurora-global-database-disaster-recovery.html": "failover of a global database",

	"https://github.com/aws/aws-advanced-go-wrapper":                                                      "host names and roles",
	"https://www.cockroachlabs.com/docs/stable/transaction-retry-error-reference":                         "codes of conflicts",
	"https://www.cockroachlabs.com/docs/stable/common-errors#result-is-ambiguous":                         "unknown outcomes",
	"https://www.cockroachlabs.com/docs/stable/architecture/transaction-layer":                            "unique keys and reads",
	"https://www.cockroachlabs.com/docs/stable/session-variables":                                         "`autocommit_before_ddl`",
	"https://www.cockroachlabs.com/docs/v26.3/cursors":                                                    "cursors that outlive a transaction",
	"https://www.cockroachlabs.com/docs/v26.3/as-of-system-time":                                          "reads of the past",
	"https://docs.yugabyte.com/stable/explore/going-beyond-sql/follower-reads-ysql/":                      "follower reads",
	"https://www.cockroachlabs.com/docs/stable/crdb-internal":                                             "`crdb_internal`",
	"https://github.com/cockroachdb/cockroach/blob/master/pkg/sql/pgwire/pgcode/codes.go":                 "`XXA00` and `XXUUU`",
	"https://github.com/cockroachdb/cockroach/blob/master/pkg/sql/set_session_authorization.go":           "the reset of the role",
	"https://docs.yugabyte.com/stable/develop/learn/transactions/transactions-errorcodes-ysql/":           "codes",
	"https://docs.yugabyte.com/stable/develop/learn/transactions/transactions-retries-ysql/":              "conflicts",
	"https://docs.yugabyte.com/stable/architecture/transactions/distributed-txns/":                        "unique keys and reads",
	"https://docs.yugabyte.com/stable/explore/transactions/explicit-locking/":                             "advisory locks",
	"https://docs.yugabyte.com/stable/api/ysql/the-sql-language/statements/cmd_listen_notify/":            "`LISTEN`",
	"https://www.cockroachlabs.com/docs/v25.2/sql-statements":                                             "`UPSERT` and the other statements",
	"https://www.cockroachlabs.com/docs/v25.2/set-vars":                                                   "`USE`",
	"https://www.cockroachlabs.com/docs/v25.2/changefeed-for":                                             "changefeeds",
	"https://docs.yugabyte.com/stable/api/ysql/the-sql-language/statements/":                              "statements",
	"https://docs.yugabyte.com/stable/api/ysql/the-sql-language/statements/ddl_create_sequence/":          "the cache of a sequence",
	"https://docs.yugabyte.com/stable/additional-features/connection-manager-ysql/ycm-setup/":             "Connection Manager",
	"https://docs.yugabyte.com/stable/best-practices-operations/administration/":                          "statements during DDL",
	"https://github.com/yugabyte/yugabyte-db/issues/1506":                                                 "the delay of DDL",
	"https://github.com/yugabyte/yugabyte-db/issues/25818":                                                "the identity of a cluster",
	"https://docs.aws.amazon.com/aurora-dsql/latest/userguide/working-with-concurrency-control.html":      "conflicts, unique keys and reads",
	"https://docs.aws.amazon.com/aurora-dsql/latest/userguide/working-with-postgresql-compatibility.html": "commands",
	"https://docs.aws.amazon.com/aurora-dsql/latest/userguide/CHAP_quotas.html":                           "limits on sessions and logins",
	"https://docs.aws.amazon.com/aurora-dsql/latest/userguide/troubleshooting.html":                       "refused logins",
	"https://docs.aws.amazon.com/aurora-dsql/latest/userguide/privatelink-managing-clusters.html":         "host names",
	"https://www.enterprisedb.com/docs/pgd/latest/overview":                                               "the extension",
	"https://www.enterprisedb.com/docs/pgd/latest/commit-scopes/commit-scopes/":                           "commits",
	"https://www.enterprisedb.com/docs/pgd/latest/conflict-management/conflicts/":                         "conflicts",
	"https://github.com/pgEdge/spock/blob/main/docs/managing/read_only.md":                                "`spock.readonly`",
	"https://github.com/pgEdge/spock/blob/main/docs/conflicts.md":                                         "conflicts",
	"https://github.com/pgEdge/spock/blob/main/src/spock_readonly.c":                                      "how nodes refuse writes",
	"https://github.com/pgEdge/spock/blob/v5.0.11/src/spock_readonly.c":                                   "the same in version 5",
	"https://github.com/postgrespro/mmts/blob/master/src/commit.c":                                        "the commit and its errors",
	"https://github.com/aws/pgactive":                                                                     "replication and conflicts",
	"https://github.com/2ndQuadrant/pglogical":                                                            "replication and conflicts",
}

// links gives a profile's own sources, each by the claim that it is for.
func links(p Profile) string {
	var out []string
	for _, s := range p.Sources {
		if p.Name != "postgres" && slices.Contains(postgres().Sources, s) {
			continue
		}
		out = append(out, fmt.Sprintf("[%s](%s)", topics[s], strings.Replace(s, "docs/internals/", "../../docs/internals/", 1)))
	}
	return strings.Join(out, ", ")
}

func foundBy(name string) string {
	switch name {
	case "simnode":
		return "parameter `simnode.version`"
	case "aurora":
		return "function `aurora_replica_status`"
	case "cockroachdb":
		return "parameter `crdb_version`"
	case "yugabyte":
		return "`-YB-` in `server_version`"
	case "dsql":
		return "host name, option `amzn-cluster-id`, or `version()`"
	case "pgd":
		return "extension `bdr`"
	case "synchronous":
		return "`engine=synchronous` only"
	case "citus", "multimaster", "spock", "pglogical", "pgactive":
		return "extension `" + name + "`"
	default:
		return "`server_version`, and none of the others"
	}
}
