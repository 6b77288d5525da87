package parity_test

import (
	"cmp"
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
)

var (
	seedsFlag = flag.Int("parity.seeds", 0, "run the programs of this number of seeds, from 1 or from -parity.seed")
	seedFlag  = flag.Uint64("parity.seed", 0, "run the program of this seed alone, and log its calls")
	keysFlag  = flag.String("parity.keys", "", "add this to the driver's URL, as in &pooler_statements=named")
)

// A seed takes about a quarter of a second of processor time, most of it in PostgreSQL.
const fullSeeds, longSeeds = 150, 450

// TestPrograms runs generated programs on pgx and on the driver. After each call both must have
// the same result and the same rows, and the driver no further round trip, prepared statement or snapshot.
//
// The programs run in virtual time, so no probe adds a round trip. They run one after another, because
// a schema change of one would make the server plan the statements of the others again.
func TestPrograms(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	seeds := chosenSeeds(t, fullSeeds, longSeeds)
	uses := runSeeds(t, startServer(t), seeds)
	if seeds.first == 1 && seeds.count >= fullSeeds && !t.Failed() {
		checkExcusesAreNeeded(t, uses)
	}
}

type seedRange struct {
	first uint64
	count int
}

// chosenSeeds returns the seeds of the flags, or else those of the test's depth.
func chosenSeeds(t *testing.T, full, long int) seedRange {
	if *seedFlag != 0 && *seedsFlag == 0 {
		return seedRange{*seedFlag, 1}
	}
	return seedRange{max(*seedFlag, 1), cmp.Or(*seedsFlag, longtest.Count(t, 0, full, long))}
}

// runSeeds compares the program of each seed, and counts the uses of each excuse.
func runSeeds(t *testing.T, srv *server, seeds seedRange) (uses map[string]int) {
	uses = map[string]int{}
	pattern := strings.Replace(t.Name()+"/", "/", "$/", 1)
	hasShrunk := false // shrinking takes dozens of runs, and one fault often fails many seeds
	for i := range uint64(seeds.count) {
		seed := seeds.first + i
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := generate(seed)
				v := compare(t, srv, p)
				for _, name := range v.excuses {
					uses[name]++
				}
				if seeds.count == 1 {
					t.Log(v.transcript(p))
				}
				if v.difference == nil {
					return
				}
				if !hasShrunk {
					p, v = shrink(t, srv, p, v)
					hasShrunk = true
				}
				t.Errorf("%v\n%s\nreplay: go test ./internal/testonly/suites/parity -run '%s' -v -parity.seed %d",
					v.difference, v.transcript(p), pattern, seed)
			})
		})
	}
	t.Log("uses of excuses:", uses)
	return uses
}

// shrink removes steps for as long as the last one differs in the same aspect.
func shrink(t *testing.T, srv *server, p program, v verdict) (program, verdict) {
	p.steps = p.steps[:v.difference.step+1]
	for size := len(p.steps) / 2; size > 0; {
		before := len(p.steps)
		for end := len(p.steps) - 1; end >= size; end -= size { // the last step stays
			shorter := p
			shorter.steps = slices.Delete(slices.Clone(p.steps), end-size, end)
			w := compare(t, srv, shorter)
			if d := w.difference; d != nil && d.aspect == v.difference.aspect && d.step == len(shorter.steps)-1 {
				p, v = shorter, w
			}
		}
		if size > 1 || len(p.steps) == before {
			size /= 2
		}
	}
	return p, v
}
