package main

import (
	"context"
	"io"
	"os"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
	"github.com/anywriter/anywriter/simnode"
)

func TestSimRunsACommand(t *testing.T) {
	w := newWorkplace(t, map[string]string{
		"m/2.sql": "create table t (v text)", "m/10.sql": "insert into t values ('ten')", "more.sql": "insert into t values ('more')",
		"bad.sql": "select 1;\nselect absent;",
	})
	for _, c := range []struct {
		line           string
		status         int
		stdout, stderr string
	}{
		{`anywriter sim --init m/ --init "$PWD/more.sql" -- client 'select * from t order by 1'`, 0, "^more\nten\n$", "^schema: plain SQL, 3 files applied, 0 skipped\n$"},
		{`anywriter sim --single-writer --init m -- client 'delete from t returning v'`, 0, "^ten\n$", "^schema: plain SQL, 2 files applied, 0 skipped\n$"},
		{`printf 'a@b\033' | anywriter sim -- sh -c 'tee /dev/fd/2; exit 7'`, 7, "^a@b\033$", "^a@b\033$"},
		{`anywriter sim -- anywriter sim -- anywriter status --timeout 1m`, 0, "(?s)Up.*Up.*Up", "^$"},
		{
			`PGSERVICE=s PGHOSTADDR=h PGTZ=UTC anywriter sim -- sh -c 'echo $PGSERVICE$PGHOSTADDR$PGTZ $PGUSER@$PGHOST:$PGPORT/$PGDATABASE $DATABASE_URL'`, 0,
			`^UTC postgres@127.0.0.1:\d{5}/postgres postgres://postgres@127.0.0.1:\d{5}/postgres\?sslmode=disable\n$`, "^$",
		},
		{`anywriter sim --faults --http -- echo --faults --http`, 0, "^--faults --http\n$", "page +http://"},
		{`anywriter sim -- sh -c 'kill -9 $$'`, 137, "^$", "^$"},
		{`anywriter sim -- absent`, 127, "^$", "can't be started.*absent"},
		{`anywriter sim -- ./bad.sql`, 126, "^$", "can't be started.*permission denied"},
		{`anywriter sim --init bad.sql -- echo ran`, 1, "^$", `^anywriter: bad.sql:2: .*SQLSTATE 42703`},
		{`anywriter sim --init absent -- echo ran`, 1, "^$", `no SQL file matches "absent"`},
	} {
		status, stdout, stderr := w.run(c.line)
		require.Equal(t, c.status, status, "%s\n%s", c.line, stderr)
		require.Regexp(t, c.stdout, stdout, c.line)
		require.Regexp(t, c.stderr, stderr, c.line)
	}
}

func TestSimForwardsSignalsAndLeavesNoChild(t *testing.T) {
	for _, signal := range []os.Signal{os.Interrupt, syscall.SIGTERM} {
		// The cluster must still answer while the command handles the signal.
		w := newWorkplace(t, map[string]string{"job.sh": `trap "client 'select 42'; exit 5" INT TERM; ` + descendants + "echo ready; wait"})
		cmd := w.shell("exec anywriter sim -- sh job.sh")
		stdout, err := cmd.StdoutPipe()
		require.NoError(t, err)
		require.NoError(t, cmd.Start())
		require.Equal(t, "ready", nextLine(t, stdout))
		require.NoError(t, cmd.Process.Signal(signal))
		require.Equal(t, "42", nextLine(t, stdout))
		require.EqualError(t, cmd.Wait(), "exit status 5")
		w.requireNoDescendants()
	}
}

func TestSimLeavesInheritedChildrenAlone(t *testing.T) {
	_, stdout, _ := newWorkplace(t, nil).run(`mkfifo end; (cat end; echo alive) & exec anywriter sim -- true > end`)
	require.Equal(t, "alive\n", stdout)
}

func TestFaultsRepeatAndFollowTheSeed(t *testing.T) {
	// play returns which node is in which state in the middle of each slot.
	play := func(args ...string) (seen []string) {
		f, err := parseSim(args, io.Discard)
		require.NoError(t, err)
		synctest.Test(t, func(t *testing.T) {
			sim := drivertest.StartSim(t, simnode.Config{InMemory: true})
			ctx, cancel := context.WithCancel(t.Context())
			done := make(chan struct{})
			go func() { f.faults.play(ctx, sim, f.config.Seed); close(done) }() // ends with cancel
			for range 6 {
				time.Sleep(faultSlot / 2)
				for _, n := range sim.Nodes() {
					if state := n.Status().State; state == simnode.StateKilled || state == simnode.StateFrozen {
						seen = append(seen, n.String()+" "+state.String())
					}
				}
				time.Sleep(faultSlot / 2)
			}
			cancel()
			<-done
		})
		return seen
	}
	first := play("--faults", "kill,freeze", "--seed", "1")
	require.Len(t, first, 6)
	require.Equal(t, first, play("--faults=kill", "--faults=freeze", "--seed", "1"))
	require.NotEqual(t, first, play("--faults", "kill,freeze", "--seed", "2"))

	f, err := parseSim([]string{"--faults", "--postgres", "host=a"}, io.Discard)
	require.NoError(t, err)
	require.Contains(t, f.faults.kinds, simnode.FaultDropAfter)
	require.NotContains(t, f.faults.kinds, simnode.FaultKillHead)
}

func TestSimPrintsTheMajorityAndNoIncarnations(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim := drivertest.StartSim(t, simnode.Config{InMemory: true})
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		var out strings.Builder
		done := make(chan struct{})
		go func() { printEvents(ctx, &out, sim); close(done) }() // ends with ctx
		virtualtime.Sleep(time.Second)
		restart := sim.Node(1).Kill()
		sim.Node(2).Kill()
		virtualtime.Sleep(time.Second)
		restart()
		virtualtime.Sleep(time.Second)
		cancel()
		<-done
		require.Regexp(t, `(?s)node/2 +kill .* majority +lost, because 1 of 3 nodes .*node/1 +start .* majority +regained`, out.String())
		require.NotContains(t, out.String(), "incarnation")
	})
}

func TestHelpSaysThatNoQuorumConcernsTheStorage(t *testing.T) {
	_, err := parseSim([]string{"--help"}, io.Discard)
	var help helpRequest
	require.ErrorAs(t, err, &help)
	require.Regexp(t, `no-quorum stops three of the six storage nodes`, strings.Join(strings.Fields(string(help)), " "))
}
