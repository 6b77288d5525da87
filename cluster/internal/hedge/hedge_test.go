package hedge

import (
	"database/sql"
	"encoding/json"
	"math/big"
	"net/netip"
	"sync"
	"testing"
	"time"
	"uuid"

	"github.com/jackc/pgx/v5/pgtype"
	"github.com/stretchr/testify/require"
)

func TestPercentileFollowsRecentReads(t *testing.T) {
	var l Latencies
	require.Zero(t, l.P95())
	for _, unit := range []time.Duration{time.Millisecond, 10 * time.Microsecond} {
		for i := range window {
			l.Record(time.Duration(1+i%100) * unit)
		}
		require.GreaterOrEqual(t, l.P95(), 95*unit)
		require.LessOrEqual(t, l.P95(), 95*unit*5/4)
	}
}

func TestBudget(t *testing.T) {
	for reads, want := range map[int]int{0: 0, 19: 0, 20: 1, 219: 10, 100_000: burst} {
		var b Budget
		for range reads {
			b.Deposit()
		}
		hedges := 0
		for b.Spend() {
			hedges++
		}
		require.Equal(t, want, hedges, "%d reads", reads)
		b.Refund()
		require.True(t, b.Spend())
	}
}

func TestCopiesShareNothing(t *testing.T) {
	type record struct{ Tags [1][]string }
	now := time.Now()
	build := func() []any {
		return []any{
			[]byte{1},
			new(int),
			map[string]any{"a": []int{1}},
			&record{[1][]string{{"a"}}},
			pgtype.Numeric{Int: big.NewInt(5)},
			nil, []byte(nil),
			[]byte{},
			(*int)(nil),
			[16]byte{1},
			&uuid.UUID{1},
			json.RawMessage("1"),
			[]any{nil, uint8(0)},
			sql.NullTime{Time: now},
			netip.MustParsePrefix("10.0.0.0/8"),
		}
	}
	args := build()
	copied, ok := CopyArgs(args)
	require.True(t, ok)
	args[0].([]byte)[0]++
	*args[1].(*int)++
	args[2].(map[string]any)["a"].([]int)[0]++
	args[3].(*record).Tags[0][0] = "b"
	args[4].(pgtype.Numeric).Int.SetInt64(6)
	clear(args)
	require.Equal(t, build(), copied)
}

func TestWhatCannotBeCopied(t *testing.T) {
	cycle := []any{nil}
	cycle[0] = cycle
	for i, arg := range []any{cycle, func() {}, make(chan int), struct{ p *int }{new(int)}, make([]byte, maxCopyBytes+1)} {
		_, ok := CopyArgs([]any{arg})
		require.False(t, ok, "case %d", i)
	}
}

// The methods of these types may take a lock. A copy of a mutex that is held would never be unlocked.
type (
	guardedMap     map[string]int
	guardedCounter struct {
		sync.Mutex
		N int
	}
)

func (guardedMap) MarshalJSON() ([]byte, error) { return nil, nil }

func TestGuardedArgumentIsNotCopied(t *testing.T) {
	for _, arg := range []any{guardedMap{"n": 1}, &guardedCounter{N: 1}, []any{guardedMap{"n": 1}}} {
		_, ok := CopyArgs([]any{arg})
		require.False(t, ok, "%T", arg)
	}
}
