package simnode_test

import (
	"database/sql"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
)

const (
	conflictMessage     = "could not serialize access due to concurrent update"
	dsqlConflictMessage = "change conflicts with another transaction (OC000)"
)

// noticeTime is well above the 250 ms after which a silent node counts as gone.
const noticeTime = 600 * time.Millisecond

func atNodes(numbers ...int) (side []simnode.Endpoint) {
	for _, n := range numbers {
		side = append(side, simnode.AtNode(n))
	}
	return side
}

// killing returns a fault that kills some nodes.
func killing(numbers ...int) func(*simnode.Sim) {
	return func(sim *simnode.Sim) {
		for _, n := range numbers {
			sim.Node(n).Kill()
		}
	}
}

func freezing(numbers ...int) func(*simnode.Sim) {
	return func(sim *simnode.Sim) {
		for _, n := range numbers {
			sim.Node(n).Freeze()
		}
	}
}

func splitting(a, b []simnode.Endpoint) func(*simnode.Sim) {
	return func(sim *simnode.Sim) { sim.Partition(a, b) }
}

func TestTheMessageNamesALostMajority(t *testing.T) {
	const (
		update     = "update t set n = 1"
		large      = "insert into t select i, 0 from generate_series(2, 700) i"
		lock       = "select pg_advisory_xact_lock(1)"
		oneOfThree = ": the commit has no majority: it got 1 of 3 votes in time, and needs 2"
		twoOfFive  = ": the commit has no majority: it got 2 of 5 votes in time, and needs 3"
	)
	withoutStorage := splitting(atNodes(1), []simnode.Endpoint{simnode.AtStorage()})
	for name, c := range map[string]struct {
		cfg   simnode.Config
		fault func(*simnode.Sim)
		// before runs in a transaction on node 1 before the fault, and failing after it.
		before, failing, want string
	}{
		"two of three killed":  {simnode.Config{}, killing(2, 3), update, "commit", conflictMessage + oneOfThree},
		"two of three frozen":  {simnode.Config{}, freezing(2, 3), update, "commit", conflictMessage + oneOfThree},
		"one of three cut off": {simnode.Config{}, splitting(atNodes(1), atNodes(2, 3)), update, "commit", conflictMessage + oneOfThree},
		"three of five killed": {simnode.Config{Nodes: 5}, killing(3, 4, 5), update, "commit", conflictMessage + twoOfFive},
		"two of five cut off":  {simnode.Config{Nodes: 5}, splitting(atNodes(1, 2), atNodes(3, 4, 5)), update, "commit", conflictMessage + twoOfFive},
		"serializable":         {simnode.Config{}, killing(2, 3), "set transaction isolation level serializable; " + update, "commit", conflictMessage + oneOfThree},
		"a large transaction":  {simnode.Config{}, killing(2, 3), large, "commit", conflictMessage + oneOfThree},
		"DSQL":                 {simnode.Config{DSQL: true}, killing(2, 3), update, "commit", dsqlConflictMessage + oneOfThree},
		"a lock in the minority": {
			simnode.Config{},
			splitting(atNodes(1), atNodes(2, 3)), update, lock,
			conflictMessage + ": the node hears no majority of the nodes",
		},
		// In the remaining cases the majority isn't lost, whatever the detail says.
		"a lock without the storage": {
			simnode.Config{Mode: simnode.Eventual},
			withoutStorage, update, lock,
			conflictMessage + ": the node is cut off from the storage",
		},
		"a large transaction of a single writer without the storage": {
			simnode.Config{SingleWriter: true, PromoteAfter: time.Hour},
			withoutStorage, large, "commit",
			conflictMessage + ": the storage did not take the transaction's rows in time",
		},
	} {
		t.Run(name, func(t *testing.T) {
			simbed.Virtual(t, c.cfg, func(t *testing.T, sim *simnode.Sim) {
				conn := simbed.Connect(t, sim, 1)
				simbed.Exec(t, conn, "begin; "+c.before)
				c.fault(sim)
				virtualtime.Sleep(noticeTime)
				_, err := attempt(conn, c.failing, time.Minute)
				e := simbed.ServerError(t, err, "40001")
				require.Equal(t, c.want, e.Message)
				require.Equal(t, "no majority of votes", e.Detail)
			})
		})
	}
}

// Programs store and compare these messages, and Explore injects them.
func TestAConflictHasOnlyTheServersMessage(t *testing.T) {
	for want, cfg := range map[string]simnode.Config{conflictMessage: {}, dsqlConflictMessage: {DSQL: true}} {
		simbed.Virtual(t, cfg, func(t *testing.T, sim *simnode.Sim) {
			loser, winner := simbed.Connect(t, sim, 1), simbed.Connect(t, sim, 2)
			sim.Node(3).Kill()
			simbed.Exec(t, loser, "begin; update t set n = 1")
			simbed.Exec(t, winner, "update t set n = 2")
			require.Equal(t, want, simbed.Fails(t, loser, "40001", "commit").Message)

			_, err := sim.RejectCommits(1)
			require.NoError(t, err)
			require.Equal(t, want, simbed.Fails(t, loser, "40001", "update t set n = 3").Message)
		})
	}
}

// majorityEvents returns the source and the text of each event about the majority.
func majorityEvents(sim *simnode.Sim) (lines []string) {
	for _, e := range sim.Events() {
		if e.Kind == "majority" {
			lines = append(lines, e.Source+" "+e.Text)
		}
	}
	return lines
}

func TestEventsFollowTheMajority(t *testing.T) {
	const regained = "cluster regained"
	lost := func(nodes string) string { return "cluster lost, because " + nodes + " nodes can vote; commits fail" }
	for name, c := range map[string]struct {
		cfg   simnode.Config
		fault func(*simnode.Sim)
		want  []string
	}{
		"one of three killed":  {simnode.Config{}, killing(2), nil},
		"one of three frozen":  {simnode.Config{}, freezing(2), nil},
		"two of five killed":   {simnode.Config{Nodes: 5}, killing(1, 2), nil},
		"replicas killed":      {simnode.Config{SingleWriter: true}, killing(2, 3), nil},
		"two of three killed":  {simnode.Config{}, killing(1, 2), []string{lost("1 of 3"), regained}},
		"two of three frozen":  {simnode.Config{}, freezing(1, 2), []string{lost("1 of 3"), regained}},
		"all killed":           {simnode.Config{}, killing(1, 2, 3), []string{lost("1 of 3"), regained}},
		"all frozen":           {simnode.Config{}, freezing(1, 2, 3), []string{lost("1 of 3"), regained}},
		"two of four killed":   {simnode.Config{Nodes: 4}, killing(1, 2), []string{lost("2 of 4"), regained}},
		"three of five killed": {simnode.Config{Nodes: 5}, killing(1, 2, 3), []string{lost("2 of 5"), regained}},
		"one of three cut off": {
			simnode.Config{},
			splitting(atNodes(3), atNodes(1, 2)),
			[]string{"node/3 lost by this node, which hears too few others; its commits fail", "node/3 regained by this node"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			simbed.Virtual(t, c.cfg, func(t *testing.T, sim *simnode.Sim) {
				c.fault(sim)
				virtualtime.Sleep(noticeTime)
				require.Len(t, majorityEvents(sim), len(c.want)/2, "during the fault")
				require.NoError(t, sim.EndFaults(t.Context()))
				virtualtime.Sleep(noticeTime)
				require.NoError(t, sim.Close())
				require.Equal(t, c.want, majorityEvents(sim))
			})
		})
	}
}

func TestAnEvenSplitLosesTheMajority(t *testing.T) {
	simbed.Virtual(t, simnode.Config{Nodes: 4}, func(t *testing.T, sim *simnode.Sim) {
		heal := sim.Partition(atNodes(1, 2), atNodes(3, 4))
		virtualtime.Sleep(noticeTime)
		require.Contains(t, majorityEvents(sim), "cluster lost, because no node hears enough others; commits fail")
		heal()
		virtualtime.Sleep(noticeTime)
		all := strings.Join(majorityEvents(sim), "\n")
		require.Contains(t, all, "cluster regained")
		require.Equal(t, strings.Count(all, "lost"), strings.Count(all, "regained"), all)
	})
}

// What a node heard before it froze says nothing about the links after its thaw.
func TestAThawBehindAPartitionRegainsNothing(t *testing.T) {
	simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
		sim.Node(3).Kill()
		sim.Node(2).Freeze()
		heal := sim.Partition(atNodes(1), atNodes(2))
		virtualtime.Sleep(noticeTime)
		sim.Node(2).Thaw()
		virtualtime.Sleep(noticeTime)
		want := []string{"cluster lost, because 1 of 3 nodes can vote; commits fail"}
		require.Equal(t, want, majorityEvents(sim))
		heal()
		virtualtime.Sleep(noticeTime)
		require.Equal(t, append(want, "cluster regained"), majorityEvents(sim))
	})
}

func TestABriefFreezeRegainsTheMajority(t *testing.T) {
	simbed.Virtual(t, simnode.Config{Nodes: 1}, func(t *testing.T, sim *simnode.Sim) {
		sim.Node(1).Freeze()
		sim.Node(1).Thaw()
		virtualtime.Sleep(noticeTime)
		require.Equal(t, []string{"cluster lost, because 0 of 1 nodes can vote; commits fail", "cluster regained"}, majorityEvents(sim))
	})
}

func TestTheMajorityIsThatOfThePresentMembers(t *testing.T) {
	simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
		_, err := sim.AddNode(t.Context())
		require.NoError(t, err)
		require.NoError(t, sim.RemoveNode(t.Context(), 1))
		sim.Node(2).Kill()
		virtualtime.Sleep(noticeTime)
		require.Empty(t, majorityEvents(sim))
		sim.Node(4).Kill()
		require.Equal(t, []string{"cluster lost, because 1 of 3 nodes can vote; commits fail"}, majorityEvents(sim))
	})
}

func TestTheDriverTakesALostMajorityForARetryableAbort(t *testing.T) {
	for _, cluster := range []simnode.Config{{}, {DSQL: true}} {
		simbed.Virtual(t, cluster, func(t *testing.T, sim *simnode.Sim) {
			cfg, err := driver.ParseConfig(sim.DSN())
			require.NoError(t, err)
			cfg.DialFunc = sim.Dial
			db := sql.OpenDB(driver.NewConnector(cfg))
			defer db.Close()
			tx, err := db.Begin()
			require.NoError(t, err)
			_, err = tx.Exec("update t set n = 1")
			require.NoError(t, err)
			sim.Partition(atNodes(1), atNodes(2, 3))
			sim.Partition(atNodes(2), atNodes(3))
			err = tx.Commit()
			require.ErrorContains(t, err, "the commit has no majority")
			require.Equal(t, driver.DefinitelyAborted, driver.OutcomeOf(err))
			require.True(t, driver.IsRetryable(err))
		})
	}
}
