package explore_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/simnode/explore"
)

func TestErrorsOfTheCleanRunHideSecrets(t *testing.T) {
	const login = "select from accounts, (select 'a' as password) u where password = 'xyzzy-xyzzy'"
	for want, end := range map[string]func(n int) (string, error){
		"the result has": func(n int) (string, error) {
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
	_, err := explore.Run(t.Context(), explore.Config{
		Processes: true, Budget: explore.Budget{Runs: 8},
		Init: func(ctx context.Context, url string) error {
			_, err := script(`create table t ("$(my) amount" int); insert into t values (0)`)(ctx, explore.Copy{URL: url})
			return err
		},
		Programs: []explore.Program{script(`update t set "$(my) amount" = random() * 1e6`)},
	})
	require.ErrorContains(t, err, `--ignore 't.$(my)*amount'`)
}

func TestNoteNamesTheFieldsThatAreNotCompared(t *testing.T) {
	n := 0
	r := run(t, explore.Config{}, sequentially(debit(1), func(context.Context, explore.Copy) (string, error) {
		n++
		return fmt.Sprintf(`{"balance": 90, "at": %d.5, "pid": %d}`, 1798366179+n, 100+n), nil
	}))
	require.Equal(t, []string{"Numbers that differ between clean runs aren't compared, in the result (at, pid)."}, r.Notes)
}
