package pool

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

const loanDue = time.Second

func borrow(t *testing.T, p *Pool[int], wait time.Duration) *Loan[int] {
	return p.Borrow(t.Context(), LoanRequest[int]{Fits: func(int) bool { return true }, Wait: wait, Due: loanDue})
}

func TestCallerWaitsForALoan(t *testing.T) {
	s := new(server)
	inBubble(t, s, nil, func(t *testing.T, p *Pool[int]) {
		require.Nil(t, borrow(t, p, time.Hour), "an empty pool lends nothing")
		p.Release(acquire(t, p), nanos())
		loan := borrow(t, p, 0)
		require.Equal(t, Stat{Total: 1, Idle: 1}, p.Stat())
		time.AfterFunc(loanDue/2, func() { loan.Return(true) })
		p.Release(acquire(t, p), nanos())
		require.Equal(t, 1, s.opened())
	})
}

func TestOverdueLoanBlocksNoCaller(t *testing.T) {
	inBubble(t, new(server), func(c *Config[int]) { c.MaxConns = 1 }, func(t *testing.T, p *Pool[int]) {
		p.Release(acquire(t, p), nanos())
		loan := borrow(t, p, 0)
		time.Sleep(loanDue)
		p.Release(acquire(t, p), nanos())
		loan.Return(true)
		require.Equal(t, 1, p.Open(), "the limit holds again")
	})
}

func TestBorrowerGetsTheNextRelease(t *testing.T) {
	inBubble(t, new(server), func(c *Config[int]) { c.MaxConns = 1 }, func(t *testing.T, p *Pool[int]) {
		held := acquire(t, p)
		require.Nil(t, borrow(t, p, time.Second), "a held connection isn't lent")
		waiter := make(chan *Conn[int], 1)
		go func() { waiter <- acquire(t, p) }() // ends with the loan
		time.AfterFunc(time.Millisecond, func() { p.Release(held, nanos()) })
		loan := borrow(t, p, time.Second)
		synctest.Wait()
		require.Empty(t, waiter)
		loan.Return(true)
		p.Release(<-waiter, nanos())
	})
}

func TestLoansKeepNoConnectionOpen(t *testing.T) {
	inBubble(t, new(server), func(c *Config[int]) { c.MaxConnIdleTime = time.Minute }, func(t *testing.T, p *Pool[int]) {
		p.Release(acquire(t, p), nanos())
		time.Sleep(55 * time.Second)
		borrow(t, p, 0).Return(true)
		time.Sleep(2 * maintenancePeriod)
		require.Zero(t, p.Open())
	})
}

func TestConnectionThatHasNeverAnsweredIsTakenBack(t *testing.T) {
	inBubble(t, new(server), nil, func(t *testing.T, p *Pool[int]) {
		p.Release(acquire(t, p), 0)
		require.Equal(t, Stat{Total: 1, Idle: 1}, p.Stat())
	})
}
