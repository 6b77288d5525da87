package sequence

import (
	"fmt"
	"math/big"
	"slices"
)

// widestRange keeps the IDs of nine servers below 2^53, up to which JavaScript's numbers are exact.
const widestRange = 1_000_000_000_000_000

// Collide reports whether any two of the servers' copies of a sequence can give out the same value.
func Collide(copies []Sequence) bool {
	for i, a := range copies {
		if slices.ContainsFunc(copies[:i], func(b Sequence) bool { return !AreSeparate(a, b) }) {
			return true
		}
	}
	return false
}

// SeparateSQL returns an ALTER SEQUENCE for each server's copy of a sequence. copies has the writer's first. The
// statements split the unused values into one range for each server. The writer's copy keeps its present value, unless
// another server's is ahead. The result is nil if the values are used up.
func SeparateSQL(copies []Sequence) []string {
	writer := copies[0]
	// A descending sequence's numbers are negated, so that the code below handles only ascending ones.
	direction := big.NewInt(1)
	if writer.Increment < 0 {
		direction.Neg(direction)
	}
	along := func(value int64) *big.Int { return new(big.Int).Mul(big.NewInt(value), direction) }
	used, end := along(writer.Last), along(writer.Last)
	for _, s := range copies {
		used = slices.MaxFunc([]*big.Int{used, along(s.Last)}, (*big.Int).Cmp)
		end = slices.MaxFunc([]*big.Int{end, along(s.Min), along(s.Max)}, (*big.Int).Cmp)
	}
	for _, c := range writer.Columns {
		if c.Max != 0 { // a plain CREATE SEQUENCE makes a bigint, also for an integer column
			end = slices.MinFunc([]*big.Int{end, big.NewInt(c.Max)}, (*big.Int).Cmp)
		}
	}
	size := new(big.Int).Sub(end, used)
	size.Div(size, big.NewInt(int64(len(copies))))
	size = slices.MinFunc([]*big.Int{size, big.NewInt(widestRange)}, (*big.Int).Cmp)
	if size.Cmp(big.NewInt(2)) < 0 {
		return nil
	}
	var statements []string
	for i, s := range copies {
		before := new(big.Int).Add(used, new(big.Int).Mul(size, big.NewInt(int64(i))))
		first, last := new(big.Int).Add(before, big.NewInt(1)), new(big.Int).Add(before, size)
		near, far := "MINVALUE", "MAXVALUE"
		if writer.Increment < 0 {
			near, far = far, near
		}
		statement := fmt.Sprintf("ALTER SEQUENCE %s %s %s", s.Name, far, last.Mul(last, direction))
		if i > 0 || used.Cmp(along(writer.Last)) != 0 {
			statement += fmt.Sprintf(" %s %s START %[2]s RESTART", near, first.Mul(first, direction))
		}
		statements = append(statements, statement+";")
	}
	return statements
}

// UsedAheadSQL returns a query for each column that an ascending sequence fills. If the column already has a value that
// the sequence will soon give out, the query returns the column's largest value. Otherwise it returns no row.
func (s Sequence) UsedAheadSQL() (queries []string) {
	if s.Increment < 0 {
		return nil
	}
	for _, c := range s.Columns {
		queries = append(queries, fmt.Sprintf(`select (select max(t.%[2]s) from %[1]s t)::int8 from %[3]s s where exists (select from %[1]s t
			where t.%[2]s >= s.last_value and t.%[2]s <= least(%[4]d, s.last_value + %[5]d::numeric * %[6]d)::int8
			and (t.%[2]s > s.last_value or not s.is_called) and (t.%[2]s - s.last_value) %% %[5]d = 0)`,
			c.Table, c.Name, s.Name, s.Max, s.Increment, openRangeSteps-1))
	}
	return queries
}
