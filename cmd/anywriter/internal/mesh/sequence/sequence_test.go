package sequence

import (
	"math"
	"testing"

	"github.com/stretchr/testify/assert"
)

// at returns a bigserial's sequence that has last given out a value.
func at(last int64, options ...func(*Sequence)) Sequence {
	s := Sequence{Start: 1, Increment: 1, Min: 1, Max: math.MaxInt64, State: State{last, true}}
	for _, option := range options {
		option(&s)
	}
	return s
}

func unused(s *Sequence)  { s.IsCalled = false }
func cycling(s *Sequence) { s.Cycles = true }
func falling(s *Sequence) { s.Start, s.Increment, s.Min, s.Max = -1, -1, math.MinInt64, -1 }

func step(n int64) func(*Sequence)  { return func(s *Sequence) { s.Increment = n } }
func start(n int64) func(*Sequence) { return func(s *Sequence) { s.Start = n } }

func within(low, high int64) func(*Sequence) {
	return func(s *Sequence) { s.Start, s.Min, s.Max = low, low, high }
}

func TestFollow(t *testing.T) {
	const billion = 1_000_000_000
	for name, c := range map[string]struct {
		own, writer Sequence
		follows     bool
	}{
		"behind":                    {at(1, unused), at(70), true},
		"one value behind":          {at(1, unused), at(1), true},
		"behind a restart":          {at(70), at(500, unused), true},
		"ahead":                     {at(90), at(70), false},
		"falling":                   {at(-1, falling), at(-9, falling), true},
		"falling and ahead":         {at(-9, falling), at(-1, falling), false},
		"cycled":                    {at(90, cycling), at(3, cycling), true},
		"blocks":                    {at(1, step(50)), at(151, step(50)), true},
		"other increments":          {at(4, step(3)), at(7), true},
		"offsets":                   {at(2, step(10)), at(9991, step(10)), false},
		"bounds":                    {at(5, within(1, 1000)), at(1005, within(1001, 2000)), false},
		"a far start":               {at(5), at(billion+5, start(billion)), false},
		"a start that is near":      {at(900), at(1050, start(1000)), true},
		"a start that is overtaken": {at(billion+5, start(billion)), at(billion + 9), true},
		"a start that isn't used":   {at(5), at(70, start(billion)), true},
		"at the end":                {at(1), at(math.MaxInt64), true},
	} {
		want := c.own.State
		if c.follows {
			want = c.writer.State
		}
		got, err := c.own.Follow(c.writer)
		assert.NoError(t, err, name)
		assert.Equal(t, want, got, name)
	}
	_, err := at(5, within(1, 100)).Follow(at(500))
	assert.ErrorContains(t, err, "can't go on after 500")
}

func TestPass(t *testing.T) {
	for name, c := range map[string]struct {
		own         Sequence
		value, want int64
	}{
		"behind":         {at(1, unused), 70, 70},
		"its next value": {at(1, unused), 1, 1},
		"ahead":          {at(90), 70, 90},
		"its offset":     {at(2, step(10)), 9991, 9992},
		"its own value":  {at(2, step(10)), 9992, 9992},
		"falling":        {at(-1, falling), -9, -9},
	} {
		got, err := c.own.Pass(c.value)
		assert.NoError(t, err, name)
		assert.Equal(t, State{c.want, true}, got, name)
	}
	_, err := at(2, step(10)).Pass(math.MaxInt64)
	assert.Error(t, err)
}

func TestSeparateSQL(t *testing.T) {
	named := func(s *Sequence) { s.Name = "s" }
	assert.Equal(t, []string{"ALTER SEQUENCE s MAXVALUE 400;", "ALTER SEQUENCE s MAXVALUE 700 MINVALUE 401 START 401 RESTART;", "ALTER SEQUENCE s MAXVALUE 1000 MINVALUE 701 START 701 RESTART;"},
		SeparateSQL([]Sequence{at(100, named, within(1, 1000)), at(1, named, within(1, 1000)), at(1, named, within(1, 1000))}))
	assert.Equal(t, []string{"ALTER SEQUENCE s MAXVALUE 800 MINVALUE 601 START 601 RESTART;", "ALTER SEQUENCE s MAXVALUE 1000 MINVALUE 801 START 801 RESTART;"},
		SeparateSQL([]Sequence{at(5, named, within(1, 500)), at(600, named, within(1, 1000))}), "a reserve is ahead")
	assert.Equal(t, []string{"ALTER SEQUENCE s MINVALUE -1000000000000009;", "ALTER SEQUENCE s MINVALUE -2000000000000009 MAXVALUE -1000000000000010 START -1000000000000010 RESTART;"},
		SeparateSQL([]Sequence{at(-9, named, falling), at(-1, named, falling)}))
	assert.Nil(t, SeparateSQL([]Sequence{at(math.MaxInt64), at(1)}))
}
