package node

import (
	"cmp"
	"flag"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode/internal/quorum/message"
	"github.com/anywriter/anywriter/simnode/internal/quorum/mutant"
)

var (
	firstSeed  = flag.Uint64("search.from", 1, "the first seed of the search")
	manySeeds  = flag.Uint64("search.seeds", 0, "how many seeds; 0 means 4, 20 or 150, by the depth")
	oneSeed    = flag.Uint64("search.seed", 0, "run only this seed of the search, with a trace")
	everySeeds = flag.Uint64("search.report", 100, "log progress after that many seeds")
	oneMutant  = flag.String("search.mutant", "", "with -search.seed: the mutant to search with")
)

const runLength = 4 * time.Second // of virtual time, before healing

func replay(seed uint64, m mutant.Set) string {
	cmd := fmt.Sprintf("go test ./simnode/internal/node -run TestSearch$ -v -search.seed %d", seed)
	if m != 0 {
		cmd += " -search.mutant " + m.String()
	}
	return cmd
}

// The search: many seeds, each a cluster under faults, and no violation.
func TestSearch(t *testing.T) {
	if *oneSeed > 0 {
		m, _ := mutant.Parse(*oneMutant)
		w := newWorld(*oneSeed, m)
		w.trace = t.Logf
		if v := w.run(runLength); v != "" {
			t.Fatalf("%s\n%v", v, w)
		}
		t.Log(w, w.oracle.verdicts)
		return
	}
	seeds := cmp.Or(*manySeeds, uint64(longtest.Count(t, 4, 20, 150)))
	commits := 0
	var events uint64
	seen := map[string]int{}
	for seed := *firstSeed; seed < *firstSeed+seeds; seed++ {
		w := newWorld(seed, 0)
		if v := w.run(runLength); v != "" {
			t.Fatalf("%s\n%v\nreplay: %s", v, w, replay(seed, 0))
		}
		commits += w.oracle.commits
		events += w.events
		w.count(seen)
		if done := seed - *firstSeed + 1; done%*everySeeds == 0 && testing.Verbose() {
			fmt.Printf("%d seeds done (%d to %d), %d commits, %d events, no violation\n", done, *firstSeed, seed, commits, events)
		}
	}
	t.Logf("%d seeds, %d commits, %d events, %v", seeds, commits, events, seen)
	for what, n := range seen {
		if n == 0 && seeds >= 20 {
			t.Errorf("no %s in %d seeds", what, seeds)
		}
	}
	if commits < int(seeds)*50 {
		t.Fatalf("only %d commits in %d seeds: the search exercises nothing", commits, seeds)
	}
}

// count adds up how often a run has met the rarer parts of the protocol.
func (w *world) count(seen map[string]int) {
	v, ok := w.volume.(*realVolume)
	if !ok {
		return
	}
	kinds := map[message.RecordKind]int{}
	for i := range v.log {
		kinds[v.log[i].Kind]++
	}
	seen["takeovers"] += kinds[message.RecordBarrier]
	seen["configurations"] += kinds[message.RecordConfig]
	seen["marks"] += kinds[message.RecordMark]
	seen["wipes"] += int(v.replacements)
	seen["checkpoints loaded"] += w.oracle.loads
}

// focus arranges a run so that a mutant comes out soon; most do under any faults.
func focus(w *world, m mutant.Set) {
	switch m {
	case mutant.PruneNoReject: // a long pause, in which the index forgets
		w.mix, w.horizon = []int{freezeFault, freezeFault, partitionFault}, 16
	case mutant.OrphanLocalDrop:
		w.mix = []int{freezeFault, freezeFault, partitionFault}
	case mutant.ResolvedDropBeforeApply:
		w.mix = []int{freezeFault, partitionFault, lagFault, killFault}
	case mutant.VoteBeforeRebuilt: // a long way through the log
		w.mix, w.fetchLimit = []int{killFault, killFault, freezeFault, partitionFault, lagFault}, 2
	case mutant.ReleaseOutlives:
		w.mix = []int{killFault, deafFault, freezeFault}
	case mutant.ReleaseFromAnybody:
		w.mix = []int{slanderFault, deafFault, freezeFault, partitionFault}
	case mutant.RequestIDsRestart:
		w.mix = []int{rebirthFault, idleFault, idleFault, idleFault}
	case mutant.VoteBeforeParts:
		w.mix = []int{longLagFault}
	case mutant.LeaseFromReply, mutant.NoDriftMargin:
		w.mix = []int{deafFault}
	case mutant.StaleDecline:
		w.mix = []int{declineFault, idleFault, idleFault, idleFault}
	case mutant.ForgottenBeforeApply:
		w.mix, w.net.loss, w.net.slow = []int{longLagFault, idleFault, idleFault}, 0, 0
		focusStorage(w, mutant.NoMarkCheck)
	default: // whatever the seed says
	}
}

// soon is where to begin: a seed, less one, that caught the mutant when this was
// written. It saves time and promises nothing; all the others follow.
func soon(m mutant.Set) uint64 {
	switch m {
	case mutant.PruneNoReject:
		return 110
	case mutant.OrphanLocalDrop:
		return 92
	case mutant.VoteBeforeRebuilt:
		return 270
	case mutant.NoDriftMargin:
		return 96
	case mutant.LeaseFromReply:
		return 54
	case mutant.VoteBeforeParts:
		return 34
	case mutant.ForgottenBeforeApply:
		return 11
	case mutant.PartOvertaken:
		return 164
	default:
		return 0
	}
}

// Every mutant is caught: the search would see the bug that each rule prevents.
func TestSearchCatchesMutants(t *testing.T) {
	longtest.SkipBelow(t, longtest.Long)
	for _, m := range mutant.Node.Members() {
		t.Run(m.String(), func(t *testing.T) {
			const within = 500
			for n := range uint64(within) {
				seed := (n+soon(m))%within + 1
				w := newWorld(seed, m)
				focus(w, m)
				if v := w.run(runLength); v != "" {
					t.Logf("seed %d: %s", seed, v)
					return
				}
			}
			t.Fatalf("not caught in %d seeds", within)
		})
	}
}

// The bugs of the storage that a node can see are caught here too; the others are
// the volume's own search's.
func TestSearchCatchesStorageMutants(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	heads, quorum := []int{headFault, idleFault}, []int{quorumFault, idleFault, idleFault, idleFault}
	const rare = mutant.OldConfigVotes | mutant.OldestSlot | mutant.NoPredecessor | mutant.SettleAnyEpoch
	behind := []int{deafFault, freezeFault, partitionFault}
	for _, c := range []struct {
		mutant mutant.Set
		mix    []int
	}{
		{mutant.DupAppend, nil},
		{mutant.NoTombstoneCheck, []int{freezeFault, partitionFault}},
		{mutant.GrantWithoutTail, behind},
		{mutant.RefuseBeforeDurable, []int{memberFault, idleFault}},
		{mutant.OldConfigVotes, []int{memberFault, memberFault, memberFault, partitionFault}},
		{mutant.NoPromise, heads},
		{mutant.TwoPromises, heads},
		{mutant.OldestSlot, heads},
		{mutant.NoPredecessor, heads},
		{mutant.NoRewrite, heads},
		{mutant.NoRefill, []int{wipeFault}},
		{mutant.NoVolumeEpoch, []int{straddleFault, idleFault, idleFault}},
		{mutant.DeclineForgets, quorum},
		{mutant.RoundKeepsAnswers, quorum},
		{mutant.MarkUnheard, behind},
		{mutant.NoMarkCheck, behind},
		{mutant.CheckpointForgets, []int{headFault, deafFault, idleFault, idleFault}},
		{mutant.SettleAnyEpoch, heads},
	} {
		t.Run(c.mutant.String(), func(t *testing.T) {
			if c.mutant&rare != 0 {
				longtest.SkipBelow(t, longtest.Long)
			}
			world := func(seed uint64) *world {
				w := newWorld(seed, c.mutant)
				if c.mix != nil {
					w.mix = c.mix
				}
				focusStorage(w, c.mutant)
				return w
			}
			const within = 500
			for seed := uint64(1); seed <= within; seed++ {
				w := world(seed)
				if v := w.strain(runLength); v != "" {
					t.Logf("seed %d: %s", seed, v)
					w = world(seed)
					w.volume.(*realVolume).cfg.Mutants = 0
					require.Empty(t, w.strain(runLength), "without the mutant")
					return
				}
			}
			t.Fatalf("not caught in %d seeds", within)
		})
	}
}

// focusStorage is focus for a bug of the storage.
func focusStorage(w *world, m mutant.Set) {
	v := w.volume.(*realVolume)
	switch m {
	case mutant.NoPromise:
		v.acceptLoss, w.net.loss, w.net.slow = 0, 0, 0
	case mutant.TwoPromises, mutant.OldestSlot, mutant.NoPredecessor, mutant.SettleAnyEpoch,
		mutant.RefuseBeforeDurable:
		v.acceptLoss, w.net.loss, w.net.slow = 0.4, 0, 0.3
	case mutant.DeclineForgets:
		v.acceptLoss, w.net.dup, w.net.slow = 0, 0.5, 0.3
	case mutant.MarkUnheard, mutant.NoMarkCheck, mutant.CheckpointForgets:
		v.cfg.Segment, v.cfg.Keep, v.acceptLoss = 2, 2, 0
	default:
		v.acceptLoss = 0
	}
}

// The same seed gives the same run, event for event.
func TestSearchIsDeterministic(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	for seed := uint64(1); seed <= 5; seed++ {
		a, b := newWorld(seed, 0), newWorld(seed, 0)
		a.run(runLength)
		b.run(runLength)
		if a.String() != b.String() || fmt.Sprint(a.oracle.verdicts) != fmt.Sprint(b.oracle.verdicts) {
			t.Fatalf("two runs of one seed differ:\n%v\n%v", a, b)
		}
	}
}
