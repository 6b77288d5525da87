package mask_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/simnode/explore/internal/mask"
)

var twoRanges = append([]mask.Range{{First: 618_010, Last: 623_012, Offset: 618_009}}, ranges...)

func TestRandomValueInARangeIsNotAnID(t *testing.T) {
	numbers := []string{"402117", "615000", "620000", "999123", "613007"}
	for _, c := range []struct {
		format string // of an order's ID, a reference to the order, and a random value
		values []string
	}{
		{"orders: %d; t: %d | %s", numbers},
		{`orders: %d; t: {"order": %d, "code": %s}`, numbers},
		{"orders: %d; t: %d,%s", numbers},
		{"orders: %d; => order %d: your code is %s", numbers},
		{"orders: %d; t: PO%d key=%s", []string{"9f3ac2b1", "ab615000", "a620000f", "77c1d2e3", "00615123"}},
	} {
		// Two samples from one range look like IDs until the next pair of runs, so the last value is left out.
		samples := c.values[:len(c.values)-1]
		for _, first := range samples {
			for _, second := range samples {
				if first == second {
					continue
				}
				text := func(order, reference int, value string) string { return fmt.Sprintf(c.format, order, reference, value) }
				clean, again := text(613_007, 613_007, first), text(613_007, 613_007, second)
				m := mask.New(nil, nil)
				m.Ranges = twoRanges
				m.Learn(run(clean), run(again))
				for _, value := range c.values {
					retried, wrong := text(613_008, 613_008, value), text(613_008, 613_007, value)
					require.Zero(t, m.Compare(outcome(retried), outcome(clean)).Size(), "%q after %q and %q", retried, clean, again)
					require.NotZero(t, m.Compare(outcome(wrong), outcome(clean)).Size(), "%q after %q and %q", wrong, clean, again)
				}
			}
		}
	}
}

func TestIDsThatVaryStayLinked(t *testing.T) {
	for name, c := range map[string]struct{ clean, again, wrong string }{
		"in any order": {
			"orders: 613007 | x; orders: 613008 | y; item: 613007; item: 1",
			"orders: 613008 | x; orders: 613007 | y; item: 613008; item: 1",
			"orders: 613008 | x; orders: 613007 | y; item: 613007; item: 1",
		},
		"in a column with random numbers": {
			"orders: 613007; setting: last | 613007; setting: seed | 17",
			"orders: 613007; setting: last | 613007; setting: seed | 52",
			"orders: 613008; setting: last | 613007; setting: seed | 52",
		},
	} {
		m := mask.New(nil, nil)
		m.Ranges = ranges
		m.Learn(run(c.clean), run(c.again))
		require.Zero(t, m.Compare(outcome(c.again), outcome(c.clean)).Size(), name)
		require.NotZero(t, m.Compare(outcome(c.wrong), outcome(c.clean)).Size(), name)
	}
}

func TestMovedIDDoesNotShiftTheNumbersAfterIt(t *testing.T) {
	const format = `t: {"id": %d, "ms": %d, "cents": %d}`
	m := mask.New(nil, nil)
	m.Learn(run(fmt.Sprintf(format, 1, 3, 10)), run(fmt.Sprintf(format, 1, 4, 10)))
	m.Ranges = ranges
	clean := fmt.Sprintf(format, 613_007, 5, 10)
	m.Learn(run(clean), run(fmt.Sprintf(format, 613_007, 6, 10)))
	require.Zero(t, m.Compare(outcome(fmt.Sprintf(format, 613_008, 7, 10)), outcome(clean)).Size())
	require.NotZero(t, m.Compare(outcome(fmt.Sprintf(format, 613_007, 7, 20)), outcome(clean)).Size(), "a doubled amount")
}
