package main

import (
	"bytes"
	"maps"
	"math"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/sqltest/check"
	"github.com/anywriter/anywriter/sqltest/workload"
)

// busyFrame is a frame with numbers of the size that a long run has.
func busyFrame(nodes int) frame {
	f := frame{
		flags: demoFlags{nodes: nodes, seed: 7, duration: 30 * time.Second},
		stats: workload.Stats{
			Elapsed: 2 * time.Second, Ops: 18_000, Retries: 999, P50: 700 * time.Microsecond, P99: 225700 * time.Microsecond,
			LongestGap: 230 * time.Millisecond, LongestWait: 590 * time.Millisecond,
		},
		log: 20_000,
	}
	for i := range nodes {
		f.nodes = append(f.nodes, shownNode{number: i + 1, driver: cluster.NodeStats{
			Ops: 1000, Conflicts: 12345, Retries: 1234567, P50: 80 * time.Microsecond, P99: 225700 * time.Microsecond,
		}})
	}
	return f
}

// TestScreenFits draws on terminals of several sizes, of which one shrinks between
// two drawings: all of a usual one is shown, and nothing ever scrolls.
func TestScreenFits(t *testing.T) {
	for _, c := range []struct{ nodes, columns, rows int }{{3, 80, 24}, {3, 140, 50}, {16, 80, 24}, {3, 20, 5}} {
		var out bytes.Buffer
		columns, rows := 200, 60
		s := &screen{w: &out, size: func() (int, int) { return columns, rows }}
		f := busyFrame(c.nodes)
		s.draw(f)
		columns, rows = c.columns, c.rows
		out.Reset()
		s.draw(f)
		text := strings.NewReplacer(cursorHome, "", clearLine, "", clearBelow, "").Replace(out.String())
		drawn := strings.Split(strings.TrimSuffix(text, "\r\n"), "\r\n")
		require.Less(t, len(drawn), c.rows)
		for _, line := range drawn {
			require.LessOrEqual(t, len([]rune(line)), c.columns)
		}
		if c.columns >= 80 {
			for _, want := range []string{"999 retried", "longest wait 590ms", "conflicts retries\r\n", "1234567\r\n"} {
				require.Contains(t, text, want)
			}
		}
	}
}

// TestRates: the first drawing has a rate already.
func TestRates(t *testing.T) {
	var r rates
	f := busyFrame(1)
	require.Equal(t, []float64{500}, r.next(f))
	f.stats.Elapsed += time.Second
	f.nodes[0].driver.Ops = 1100
	require.Equal(t, []float64{100}, r.next(f))
}

// framePlaying is a busyFrame with every kind of fault that the demo plays.
func framePlaying(duration time.Duration) frame {
	f := busyFrame(3)
	f.flags.duration, f.flags.seed = duration, math.MaxUint64
	f.stats.Ops, f.stats.Retries, f.stats.Unknown, f.stats.Conflicts, f.log = 1_000_000, 100_000, 1000, 1000, 1_000_000
	for _, kinds := range demoFaults() {
		f.faults = append(f.faults, simnode.Plan(duration, 3, 7, kinds...)...)
	}
	for i := range f.faults {
		f.faults[i].Fired = true
	}
	return f
}

func requireFits80Columns(t *testing.T, text string) {
	t.Helper()
	for line := range strings.SplitSeq(text, "\n") {
		require.LessOrEqual(t, utf8.RuneCountInString(line), 80, line)
	}
}

func TestViewsFit80Columns(t *testing.T) {
	f := framePlaying(time.Hour)
	var plain strings.Builder
	(&lines{w: &plain}).draw(f)
	for name, text := range map[string]string{"screen": strings.Join(new(screen).content(f), "\n"), "plain": plain.String()} {
		t.Run(name+" cuts no line", func(t *testing.T) { requireFits80Columns(t, text) })
		t.Run(name+" explains the head", func(t *testing.T) {
			require.True(t, strings.Contains(text, "The head is the storage process that puts all commits in order."))
		})
		t.Run(name+" aligns the faults", func(t *testing.T) {
			type columns struct{ target, state int }
			seen := map[columns]int{}
			for _, row := range regexp.MustCompile(`(?m)^(.*? )(?:storage node|node|the head|a new node) .*IN FORCE$`).FindAllStringSubmatch(text, -1) {
				seen[columns{len(row[1]), len(row[0])}]++
			}
			require.Equal(t, []int{len(f.faults)}, slices.Collect(maps.Values(seen)))
		})
	}
}

func TestVerdictFits80Columns(t *testing.T) {
	const detail = "node 1 has 0a1b2c3d at 20000, node 2 has 0a1b2c3d at 20000, node 3 has 4e5f6a7b at 20000"
	f := framePlaying(time.Minute)
	v := &verdict{stats: f.stats, bank: new(check.Verdict), replay: f.flags.replay(), refused: 1000, caches: detail}
	requireFits80Columns(t, v.String())
	words := strings.Join(strings.Fields(strings.ReplaceAll(v.String(), "\\\n", "")), " ")
	require.Contains(t, words, detail)
	require.Contains(t, words, v.replay)
}

func TestLongFaultPushesNoOtherOffTheScreen(t *testing.T) {
	f := framePlaying(time.Minute)
	for i := 1; i < len(f.faults)-1; i++ {
		f.faults[i].Healed = true
	}
	var out strings.Builder
	(&screen{w: &out, size: func() (int, int) { return 80, 24 }}).draw(f)
	require.Equal(t, 2, strings.Count(out.String(), "IN FORCE"))
}

func TestDemoHelpFits80Columns(t *testing.T) {
	_, help, _ := command(t, "demo", "-h")
	require.Contains(t, help, "--compare")
	requireFits80Columns(t, strings.ReplaceAll(help, "    \t", "        "))
}
