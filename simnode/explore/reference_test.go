package explore_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode/explore"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

func TestErrorsOfTheCleanRunHideSecrets(t *testing.T) {
	const login = "select from accounts, (select 'a' as password) u where password = 'xyzzy-xyzzy'"
	for want, end := range map[string]func(n int) (string, error){
		"the result is": func(n int) (string, error) {
			return `{"password":"plugh-xyzzy` + strings.Repeat("-", 100) + `"` + strings.Repeat(`,"a":"b"`, n) + "}", nil
		},
		"without any fault": func(int) (string, error) { return "", errors.New("no user has xyzzy-xyzzy") },
		"succeeds in one run": func(n int) (string, error) {
			if n == 1 {
				return "", nil
			}
			return "", errors.New(`401 for {"api_key": "plugh-xyzzy"}`)
		},
	} {
		n := 0
		_, err := explore.Run(t.Context(), explore.Config{Init: load, Programs: []explore.Program{
			sequentially(script(login), func(context.Context, explore.Copy) (string, error) { n++; return end(n) }),
		}})
		require.ErrorContains(t, err, want)
		require.NotContains(t, err.Error(), "xyzzy")
	}
}

func TestNoVerdictQuotesItsIgnoreFlag(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	_, err := explore.Run(t.Context(), explore.Config{
		Processes: true, Budget: explore.Budget{Runs: 8},
		Init: func(ctx context.Context, url string) error {
			_, err := script(`create table t ("$(my) amount" int); insert into t values (0)`)(ctx, explore.Copy{URL: url})
			return err
		},
		Programs: []explore.Program{script(`update t set "$(my) amount" = "$(my) amount" + random() * 1e6`)},
	})
	require.ErrorContains(t, err, `--ignore 't.$(my)*amount'`)
}

func TestNoteNamesTheFieldsThatAreNotCompared(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	n := 0
	r := run(t, explore.Config{}, sequentially(debit(1), func(context.Context, explore.Copy) (string, error) {
		n++
		return fmt.Sprintf(`{"balance": 90, "at": %d.5, "pid": %d}`, 1798366179+n, 100+n), nil
	}))
	require.Equal(t, []string{"Numbers that differ between clean runs aren't compared, in the result (at, pid)."}, r.Notes)
}

// Three of the codes lie in the range that the IDs of entries are moved to.
func TestRandomCodeIsNotTakenForAnID(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	var runs atomic.Int32
	codes := []int{402_117, 615_000, 17_230, 613_450, 612_001, 617_777, 98_765}
	r := run(t, explore.Config{}, func(ctx context.Context, c explore.Copy) (string, error) {
		_, err := debit(1)(ctx, c)
		return fmt.Sprintf("your code is %d", codes[int(runs.Add(1))%len(codes)]), err
	})
	require.Nil(t, r.Finding)
	require.Equal(t, report.Incomplete, r.End)
	require.Len(t, r.Notes, 1)
	require.Contains(t, r.Notes[0], "Numbers that differ between clean runs aren't compared")
}

func TestRunsThatDifferShowTheirDifference(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("the same words, ", 30)
	for name, steps := range map[string]string{
		"a long line":          "say " + long + "%s" + long,
		"after a random value": "say {code}{code} " + long + "%s" + long,
		"a field of JSON":      `say {"id": "{code}{code}", "text": "` + long + `", "mark": "%s"}`,
		"another line":         "say " + long + "\n%s",
		"a long column":        "insert into notes values ('{code}{code} " + long + "%s" + long + "')",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var runs atomic.Int32
			_, err := explore.Run(t.Context(), programs(func(ctx context.Context, c explore.Copy) (string, error) {
				mark := strings.Repeat("<!>", int(runs.Add(1)))
				if name == "another line" {
					mark = strings.ReplaceAll(mark, ">", ">\n")
				}
				return stepList{"select id from users", fmt.Sprintf(steps, mark)}.program(false)(ctx, c)
			}))
			require.ErrorContains(t, err, "isn't repeatable")
			require.ErrorContains(t, err, "<!>")
		})
	}
}

func TestAReplayShowsHowItDiffersFromTheRecording(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	var isReplay atomic.Bool
	_, err := explore.Run(t.Context(), routedConfig(func(s routedService) {
		s.HandleFunc("POST /a", func(w http.ResponseWriter, r *http.Request) {
			s.addList(w, r)
			fmt.Fprintf(w, `{"at": %d, "text": %q, "warm": %t}`, time.Now().UnixNano(), strings.Repeat("word ", 200), isReplay.Swap(true))
		})
	}, send("POST /a")))
	require.ErrorContains(t, err, "warm is true instead of false")
}
