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
		Steps:  []Step{{Copy: 1, SQL: "select $1", Args: []string{"1"}, Outcome: "SELECT 1"}, {Copy: 2, SQL: "commit", Fault: "cut"}},
		Copies: []Copy{{Number: 1, Status: "success", Result: "1\n", Expected: &expected}, {Number: 2, Status: "error", Error: "a\nb"}},
		Rows:   []Row{{"t", true, "n=1"}, {"t", false, "n=2"}},
	}}
	require.Equal(t, `FOUND lost update

Why.

  copy 1                                            copy 2
  select $1 [1] -> SELECT 1
                                                    commit
                                                    !! cut
  => success: "1", expected "2"
                                                    => error: a b

Rows that differ (+ this run, - the clean run):
  + t: n=1
  - t: n=2

What usually mends it: How.

Found in 12 runs (3 with faults, 2 orders). The search stops at its first finding.
Replay: again
`, r.String())
}

func TestTextEscapesControlCharacters(t *testing.T) {
	const hostile = "\x1b[2J\r\u202e"
	r := Report{Notes: []string{hostile}, Finding: &Finding{
		Title: hostile, Replay: hostile, Steps: []Step{{1, hostile, []string{hostile}, hostile, ""}},
		Copies: []Copy{{Number: 1, Result: hostile, Error: hostile}}, Rows: []Row{{hostile, true, hostile}},
	}}
	require.False(t, strings.ContainsAny(r.String(), "\x1b\r\u202e"))
	require.Contains(t, r.String(), `\x1b[2J`)
}

func TestLongRunShowsItsFault(t *testing.T) {
	steps := slices.Repeat([]Step{{Copy: 1, SQL: "select"}}, 1000)
	steps[500].Fault = "cut"
	text := (&Report{Finding: &Finding{Steps: steps, Copies: []Copy{{Number: 1}}}}).String()
	require.Contains(t, text, "!! cut")
	require.Contains(t, text, "... 487 statements")
	require.Less(t, strings.Count(text, "\n"), 60)
}
