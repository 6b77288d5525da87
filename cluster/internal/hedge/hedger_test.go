package hedge

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// fakeAttempt ends with err after some time.
type fakeAttempt struct {
	takes          time.Duration
	err            error
	noNode, pooled bool

	released, canceled bool
}

func (a *fakeAttempt) Connect(context.Context) (string, bool) { return "n2", !a.noNode }
func (a *fakeAttempt) Cancelable() bool                       { return !a.pooled }
func (a *fakeAttempt) Drain()                                 {}
func (a *fakeAttempt) Abort(any) error                        { return errors.New("aborted") }
func (a *fakeAttempt) Release(canceled bool)                  { a.released, a.canceled = true, canceled }

func (a *fakeAttempt) Send(ctx context.Context) error {
	select {
	case <-time.After(a.takes):
		return a.err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func TestHedgerPicksTheWinner(t *testing.T) {
	const ms = time.Millisecond
	errRetryable, errFinal := errors.New("retryable"), errors.New("final")
	for name, c := range map[string]struct {
		first, second fakeAttempt
		want          Status
		wantErr       error
		loserCanceled bool
	}{
		"fast":                    {first: fakeAttempt{takes: 5 * ms}, want: NotNeeded},
		"hedge is faster":         {first: fakeAttempt{takes: 50 * ms}, second: fakeAttempt{takes: ms}, want: Won},
		"hedge is slower":         {first: fakeAttempt{takes: 20 * ms}, second: fakeAttempt{takes: 20 * ms}, want: Lost},
		"hedge fails":             {first: fakeAttempt{takes: 50 * ms}, second: fakeAttempt{err: errFinal}, want: Lost},
		"no second node":          {first: fakeAttempt{takes: 50 * ms}, second: fakeAttempt{noNode: true}, want: NoNode},
		"first may be retried":    {first: fakeAttempt{takes: 20 * ms, err: errRetryable}, second: fakeAttempt{takes: 20 * ms}, want: Won},
		"first fails for good":    {first: fakeAttempt{takes: 20 * ms, err: errFinal}, second: fakeAttempt{takes: 20 * ms}, want: Lost, wantErr: errFinal},
		"slow loser is canceled":  {first: fakeAttempt{takes: time.Hour}, want: Won, loserCanceled: true},
		"but not behind a pooler": {first: fakeAttempt{takes: time.Hour, pooled: true}, want: Won},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var h Hedger
				h.budget.Refund() // room for one hedge
				got := h.Do(t.Context(), Read{
					First: &c.first, NewAttempt: func() Attempt { return &c.second }, Delay: 10 * ms,
					Retryable: func(err error) bool { return errors.Is(err, errRetryable) },
				})
				got.Context.Detach()
				h.Wait()
				winner, loser := &c.first, &c.second
				if c.want == Won {
					winner, loser = loser, winner
				}
				require.Equal(t, c.want, got.Status)
				require.Equal(t, c.wantErr, got.Err)
				require.Same(t, winner, got.Winner)
				require.False(t, winner.released)
				require.Equal(t, c.want != NotNeeded, loser.released)
				require.Equal(t, c.loserCanceled, loser.canceled)
			})
		})
	}
}

func TestHedgeWithoutArgumentsKeepsItsBudget(t *testing.T) {
	var h Hedger
	read := Read{NewAttempt: func() Attempt { return nil }}
	h.budget.Refund() // room for one hedge

	attempt, status := h.newHedge(read)
	require.Nil(t, attempt)
	require.Equal(t, NotCopied, status)
	require.True(t, h.budget.Spend())

	_, status = h.newHedge(read)
	require.Equal(t, NoBudget, status)
}
