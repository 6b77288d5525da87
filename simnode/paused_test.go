//go:build unix

package simnode_test

import (
	"fmt"
	"os"
	osexec "os/exec"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
)

// TestPausedProcess stops the whole process, as a debugger does, for longer than votes
// and leases last. The commits under way succeed.
func TestPausedProcess(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	const inChild = "SIMNODE_TEST_PAUSED"
	if os.Getenv(inChild) == "" { // a shell would take the stop for its user's
		child := osexec.Command(os.Args[0], "-test.run=^TestPausedProcess$")
		child.Env = append(os.Environ(), inChild+"=1")
		out, err := child.CombinedOutput()
		require.NoError(t, err, "%s", out)
		return
	}
	conn := simbed.Connect(t, simbed.Start(t, simnode.Config{Latency: time.Millisecond}), 1)
	_, err := conn.Exec(t.Context(), "create table t (id int primary key)")
	require.NoError(t, err)
	pauses := osexec.Command("sh", "-c", "for i in 1 2 3 4 5 6; do sleep 0.3; kill -STOP $0; sleep 0.4; kill -CONT $0; done", strconv.Itoa(os.Getpid()))
	ended := make(chan error, 1)
	go func() { ended <- pauses.Run() }() // ends after the last pause
	var failures []error
	for i := 0; len(ended) == 0; i++ {
		if _, err := conn.Exec(t.Context(), fmt.Sprintf("insert into t values (%d)", i)); err != nil {
			failures = append(failures, err)
		}
	}
	require.NoError(t, <-ended)
	require.Empty(t, failures)
}
