package sql_test

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
)

const jobsTable = `create type mood as enum ('new', 'running', 'done'); create domain label as varchar(20);
	create table jobs (id int, v varchar(20), t text, c char(8), e mood, d label, bytes text collate "C",
		n int, m int, big bigint, price numeric(8, 2), day date, ok bool, doc jsonb)`

// arbiterCase is a unique index, and what ON CONFLICT may say to choose it. Each text has keys and a predicate.
type arbiterCase struct {
	index             string
	accepted, refused []string
}

// partialCase returns the case of an index on id. Its arguments are predicates.
func partialCase(predicate string, accepted, refused []string) arbiterCase {
	onID := func(predicates ...string) (out []string) {
		for _, p := range predicates {
			out = append(out, "(id) where "+p)
		}
		return out
	}
	return arbiterCase{onID(predicate)[0], onID(accepted...), onID(refused...)}
}

// numbers returns a list of the numbers from 1 to n.
func numbers(n int) string {
	var all []string
	for i := range n {
		all = append(all, strconv.Itoa(i+1))
	}
	return "(" + strings.Join(all, ", ") + ")"
}

func arbiterCases() []arbiterCase {
	type list = []string
	var cases []arbiterCase
	for _, x := range (list{"v", "t", "c", "e", "d", "lower(v)"}) {
		on := func(tests ...string) (out list) {
			for _, test := range tests {
				out = append(out, strings.ReplaceAll(test, "@", x))
			}
			return out
		}
		cases = append(cases,
			partialCase(x+" in ('new', 'running')",
				on("@ in ('running', 'new')", "@ = 'new'", "'new' = @", "@ = any ('{new,running}')", "@ = 'new' or @ = 'running'", "n > 0 and @ in ('new')"),
				on("@ in ('new', 'running', 'done')", "@ = 'done'", "@ <> 'done'", "@ not in ('new', 'running')", "@ = 'new' or n > 0", "@ is not null")),
			partialCase(x+" = 'new'", on("@ in ('new')", "not @ <> 'new'"), on("@ in ('new', 'done')", "@ <> 'new'", "@ >= 'new'")),
			partialCase(x+" not in ('new', 'done')",
				on("@ not in ('done', 'running', 'new')", "@ = 'running'", "@ <> 'done' and @ <> 'new'", "not (@ in ('new', 'done'))"),
				on("@ <> 'new'", "@ = 'new'", "@ in ('new', 'done')", "@ <> any ('{new,done}')")),
		)
	}
	return append(cases,
		partialCase("v = 'new'", nil, list{"t = 'new'", "lower(v) = 'new'", "v = 'NEW'", "v::varchar(3) = 'new'", `v = 'new' collate "C"`, "true"}),
		partialCase("v = 'a' or n > 0", list{"n > 0 or v = 'a'", "n = 1", "v = 'a' and m = 1"}, list{"n >= 0", "v = 'a' or m > 0"}),
		partialCase("v in ('a', 'b') or ok", list{"(n = 1 and v in ('a', 'b')) or ok"}, nil),
		partialCase("n = 1 or (n = 2 or ok)", list{"n in (1, 2)", "(n = 1 or n = 2) or ok"}, list{"n in (1, 2) or ok"}),
		partialCase("v in ('a', 'b') and day is null", list{"day is null and v = 'b'"}, list{"v in ('a', 'b')", "day is null"}),
		partialCase("not (v is null)", list{"v is not null", "v in ('a', 'b')", "v not in ('a', 'b')", "lower(v) = 'a'", "v like 'a%'"},
			list{"v is null", "coalesce(v, '') = 'a'", "v is distinct from 'a'", "lower(v) is not null"}),
		partialCase("t is not null", list{"not t like 'a%'", "not t ~* 'a'", "not t > 'a'"}, list{"not t ^@ 'a'"}),
		partialCase("doc is not null", list{"doc ? 'a'"}, list{"not doc ? 'a'", "not doc @> '{}'"}),
		partialCase("n > 0", list{"n > 5", "n >= 1", "0 < n", "n in (1, 2)", "n between 1 and 2", "not n <= 0", "n = 5000000000"}, list{"n >= 0", "n <> 0", "n < 5", "0 > n"}),
		partialCase("n >= 1", nil, list{"n > 0"}),
		partialCase("n <> -1", list{"n > -1", "n < -1"}, list{"n <> 1", "n < 0"}),
		partialCase("n <= m", list{"m >= n", "n < m", "n = m"}, list{"m <= n", "n <> m"}),
		partialCase("big in (1, 2)", list{"big = 1"}, list{"big = 3"}),
		partialCase("price > 0", list{"price > 0.00", "price = 1.5"}, list{"price > -0.5"}),
		partialCase("day >= '2020-01-01'", list{"day > '2021-01-01'"}, list{"day > '2019-12-31'"}),
		partialCase("t > 'B'", list{"t = 'c'"}, list{"t = 'a'"}),
		partialCase("bytes > 'a'", list{"bytes = 'b'"}, list{"bytes = 'B'"}),
		partialCase("ok", list{"ok = true", "true = ok", "ok <> false"}, list{"ok is true", "not ok"}),
		partialCase("ok = false", list{"not ok"}, list{"ok is false", "ok"}),
		partialCase("ok is not true", list{"not (ok is true)"}, list{"ok is true", "not ok"}),
		partialCase("v is not distinct from 'a'", nil, list{"v is distinct from 'a'", "v = 'a'"}),
		partialCase("v not like 'a%'", nil, list{"v like 'a%'", "v not like 'b%'"}),
		partialCase("doc ->> 'kind' in ('a', 'b')", list{"doc ->> 'kind' = 'a'"}, list{"doc ->> 'type' = 'a'"}),
		partialCase("n in (1, null)", list{"n = 1"}, list{"n = 2"}),
		partialCase("n in "+numbers(100), list{"n = 1"}, nil),
		partialCase("n not in "+numbers(101), nil, list{"n = 0", "n in " + numbers(101), "n not in " + numbers(102)}),
		partialCase("n is not null", list{"n in " + numbers(101)}, list{"m in " + numbers(101)}),
		arbiterCase{
			"((n in (1, 2)))",
			list{"((n = any (array[1, 2])))", "((n = any ('{1,2}')))", "((not n not in (1, 2)))"},
			list{"((n = 1 or n = 2))", "((n in (2, 1)))", "((n in (1, 2, m)))"},
		},
		arbiterCase{"((n = 1 or n = 2))", list{"((n in (1) or n in (2)))"}, list{"((n in (1, 2)))", "((n = any ('{1,2}')))"}},
		arbiterCase{"((v not in ('a', 'b')))", list{"((not v in ('a', 'b')))"}, list{"((v <> 'a' and v <> 'b'))", "((not (v = 'a' or v = 'b')))"}},
		arbiterCase{"((n in (1)))", list{"((n = 1))"}, list{"((n = any ('{1}')))"}},
		arbiterCase{"((n in (m, 1)))", list{"((n = m or n = 1))"}, list{"((n = any (array[m, 1])))", "((n = 1 or n = m))"}},
		arbiterCase{"((n in (m, 1, 2, id)))", list{"((n in (1, 2) or n = m or n = id))"}, list{"((n = m or n = 1 or n = 2 or n = id))"}},
		arbiterCase{"((n not in (m, 1, 2)))", list{"((n not in (1, 2) and n <> m))"}, list{"((n <> m and n <> 1 and n <> 2))"}},
		arbiterCase{"((case when n in (1, 2) then id end))", nil, list{"((case when n = 1 or n = 2 then id end))"}},
		partialCase("coalesce(n in (1, 2), ok)", nil, list{"coalesce(n = 1 or n = 2, ok)"}),
		partialCase("n in (m, 1, 2)", list{"n = 1", "n = m"}, list{"n = 3"}),
		arbiterCase{"(lower(v))", list{"(lower(v::text))"}, list{"(v)", "(upper(v))", "(lower(t))"}},
		arbiterCase{"(id, coalesce(v, ''), coalesce(big, 0))", nil, list{"(id, coalesce(v, 'a'), coalesce(big, 0))"}},
		arbiterCase{"((case when v in ('a', 'b') then id end))", nil, list{"((case when v in ('b', 'a') then id end))"}},
	)
}

// checkArbiters tries each case with the index as it was written, and then twice as pg_dump writes it.
func checkArbiters(t *testing.T, conn *pgx.Conn) {
	simbed.Exec(t, conn, jobsTable)
	for _, c := range arbiterCases() {
		definition := "create unique index one on jobs " + c.index
		for range 3 {
			simbed.Exec(t, conn, definition)
			for code, targets := range map[string][]string{"": append([]string{c.index}, c.accepted...), "42P10": c.refused} {
				for _, target := range targets {
					_, err := conn.Exec(t.Context(), fmt.Sprintf("insert into jobs default values on conflict %s do nothing", target))
					assert.Equal(t, code, simbed.CodeOf(err), "%s; on conflict %s", definition, target)
				}
			}
			require.NoError(t, conn.QueryRow(t.Context(), "select indexdef from pg_indexes where indexname = 'one'").Scan(&definition))
			simbed.Exec(t, conn, "drop index one; truncate jobs")
		}
	}
}

func TestOnConflictFindsAnIndexWhosePredicateItImplies(t *testing.T) {
	checkArbiters(t, simbed.Connect(t, simbed.Start(t, simnode.Config{Nodes: 1, ServerVersion: refereeVersion}), 1))
}

func TestArbiterCasesAgreeWithPostgreSQL(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	conn, err := pgx.Connect(t.Context(), referee(t).DSN())
	require.NoError(t, err)
	defer conn.Close(t.Context())
	checkArbiters(t, conn)
}
