package collation_test

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/simnode/internal/value/collation"
)

// TestOnPostgreSQL compares the order of random texts with the one that PostgreSQL gives
// them.
func TestOnPostgreSQL(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	server := pgtest.Referee(t).AmericanEnglish(t)
	conn, err := pgx.Connect(t.Context(), server.DSN())
	require.NoError(t, err)
	defer func() { require.NoError(t, conn.Close(t.Context())) }()
	seed := rand.Uint64()
	random := rand.New(rand.NewPCG(seed, 1))
	for _, alphabet := range []string{"aAbB1 -_.z$9,", "abcXYZ@+/012:", "aAäáÄeéÉß sS-æøoOñnNçcčšž", "aбБвЖё ,ГП"} {
		letters := []rune(alphabet)
		var texts []string
		for range 2000 {
			text := make([]rune, 1+random.IntN(6))
			for i := range text {
				text[i] = letters[random.IntN(len(letters))]
			}
			texts = append(texts, string(text))
		}
		slices.Sort(texts)
		texts = slices.Compact(texts)
		var want []string
		require.NoError(t, conn.QueryRow(t.Context(), "select array_agg(x order by x) from unnest($1::text[]) x", texts).Scan(&want))
		for i := 1; i < len(want); i++ {
			require.Negative(t, collation.Compare(want[i-1], want[i]), "%q stands before %q (seed %d)", want[i-1], want[i], seed)
			require.Positive(t, collation.Compare(want[i], want[i-1]))
		}
	}
}

func TestCompare(t *testing.T) {
	sorted := []string{"", "_", "1", "10", "9", "a", "A", "a b", "a-b", "ab", "aB", "Ab", "ac", "b", "B", "é", "f"}
	for i, a := range sorted {
		for j, b := range sorted {
			require.Equal(t, i < j, collation.Compare(a, b) < 0, "%q %q", a, b)
		}
	}
}

func BenchmarkCompare(b *testing.B) {
	b.ReportAllocs()
	for b.Loop() {
		collation.Compare("customer number 1234", "customer number 1243")
	}
}
