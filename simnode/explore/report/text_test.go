package report

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTextHasAColumnForEachCopy(t *testing.T) {
	expected := "2"
	r := Report{Runs: 12, Faults: 3, Orders: 2, End: Found, Finding: &Finding{
		Title: "lost update", Text: "Why.", Mend: "How.", Replay: "again", Reference: "the clean run",
		Steps:  []Step{{Copy: 1, SQL: "select $1", Args: []string{"1"}, Outcome: "1 row", Returned: []string{"n=1"}, Location: "a.go:7"}, {Copy: 2, SQL: "commit", Fault: "cut"}},
		Copies: []Copy{{Number: 1, Status: "success", Result: "1\n", Expected: &expected}, {Number: 2, Status: "error", Error: "a\nb"}},
		Rows:   []Row{{Table: "t", Extra: true, Text: "a=0 n=1", Brief: "n=1"}, {Table: "t", Text: "n=2"}},
	}}
	require.Equal(t, `FOUND lost update

Why.

  copy 1                                            copy 2
  select $1 [1] -> 1 row: n=1 (a.go:7)
                                                    commit
                                                    !! cut
  => success: "1", expected "2"
                                                    => error: a b

Rows that differ (+ this run, - the clean run):
  + t: n=1
  - t: n=2

Usual fix: How.

`+r.Summary()+`
Replay: again
`, r.String())
}

func TestTextEscapesControlCharacters(t *testing.T) {
	const hostile = "\x1b[2J\r\u202e"
	r := Report{Notes: []string{hostile}, Finding: &Finding{
		Title: hostile, Replay: hostile, Hint: hostile, IgnoreOption: hostile, Output: hostile, Reference: hostile,
		Steps: []Step{
			{Copy: 1, SQL: hostile, Args: []string{hostile}, Outcome: hostile, Returned: []string{hostile}, Location: hostile},
			{Copy: 1, Call: hostile},
		},
		Copies: []Copy{{Number: 1, Result: hostile, Error: hostile}}, Rows: []Row{{Table: hostile, Text: hostile}},
	}}
	require.False(t, strings.ContainsAny(r.String(), "\x1b\r\u202e"))
	require.Contains(t, r.String(), `\x1b[2J`)
}

func TestLongRunShowsItsFault(t *testing.T) {
	steps := slices.Repeat([]Step{{Copy: 1, SQL: "select"}}, 1000)
	steps[500].Fault = "cut"
	text := (&Report{Finding: &Finding{Steps: steps, Copies: []Copy{{Number: 1}}}}).String()
	require.Contains(t, text, "!! cut")
	require.Contains(t, text, "... 489 statements")
	require.Less(t, strings.Count(text, "\n"), 60)
}

func TestEachFindingEndsWithItsCommands(t *testing.T) {
	first := &Finding{
		Title: "written twice", Text: "Why.", Mend: "How.", Hint: "Try.", Replay: "first", IgnoreOption: "--ignore PAY",
		Steps:  []Step{{Copy: 1, Call: "PAY: POST /"}, {Copy: 1, SQL: "commit", Round: 1}},
		Copies: []Copy{{Number: 1, Status: "success", Retried: true}},
	}
	second := &Finding{
		Title: "crash", Text: "Why.", Mend: "How.", Replay: "second", IgnoreOption: "--ignore t", Output: "a\n\tb\n",
		Copies: []Copy{{Number: 1, Status: "crash", Error: "a\n\tb\n"}},
	}
	r := Report{End: Complete, Finding: first, Findings: []*Finding{first, second}}
	require.Equal(t, `FOUND (1 of 2) written twice

Why.

  >> PAY: POST /
  -- the clock jumps forward, and the worker is restarted
  commit
  => success on the second attempt

Usual fix: How.

Hint: Try.

Replay: first
If this difference is harmless, add: --ignore PAY

`+strings.Repeat("-", 100)+`

FOUND (2 of 2) crash

Why.

  => crash

Error:
  a
      b

Usual fix: How.

Replay: second
If this difference is harmless, add: --ignore t

`+strings.Repeat("-", 100)+`

Findings, the worst first:
  1. written twice
  2. crash
`+r.Summary()+"\n", r.String())
}

func TestLongStatementKeepsItsEnd(t *testing.T) {
	sql := "select " + strings.Repeat("t.column, ", 100) + "id from t where id=7"
	text := (&Report{Steps: []Step{{Copy: 1, SQL: sql}}, Copies: []Copy{{Number: 1}}}).String()
	require.Contains(t, text, "id=7")
	require.Less(t, len(text), 400)
}

func TestRaceOfAnORMFitsOnAScreen(t *testing.T) {
	step := Step{
		SQL:  "SELECT " + strings.Repeat(`"User"."first_name" AS "User_first_name", `, 30) + `"User"."id" FROM "users" "User" WHERE "User"."id" = $1`,
		Args: []string{strings.Repeat("argument ", 30)}, Outcome: "1 row", Returned: []string{strings.Repeat("first_name=ann ", 20)},
	}
	f := &Finding{Title: "lost update", Copies: []Copy{{Number: 1}, {Number: 2}}, Rows: make([]Row, 20)}
	for i := range 30 {
		step.Copy = 1 + i/10%2
		f.Steps = append(f.Steps, step)
	}
	text := (&Report{Finding: f}).String()
	require.LessOrEqual(t, strings.Count(text, "\n"), 50, text)
	require.Contains(t, text, `SELECT ... FROM "users"`)
}
