//go:build unix

package child

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// stopWhenReady runs a script in a shell's child, and stops it once it has created the file $PIDFILE.
func stopWhenReady(t *testing.T, script string, grace time.Duration) (pidFile string, failure *Failure) {
	var family Family
	defer family.Close()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	pidFile, ended := filepath.Join(t.TempDir(), "pid"), make(chan error, 1)
	go func() { // ends after stop
		_, err := family.Capture(ctx, Command{
			Line: `sh -c "$SCRIPT"; true`, Env: append(os.Environ(), "SCRIPT="+script, "PIDFILE="+pidFile), StopGrace: grace,
		})
		ended <- err
	}()
	require.Eventually(t, func() bool { _, err := os.Stat(pidFile); return err == nil }, time.Minute, time.Millisecond)
	stop()
	require.ErrorAs(t, <-ended, &failure)
	require.True(t, failure.Stopped)
	return pidFile, failure
}

func TestAStoppedProgramMayCleanUp(t *testing.T) {
	pidFile, failure := stopWhenReady(t, `trap 'sleep 0.1; rm $PIDFILE; exit' TERM; : >$PIDFILE; while :; do sleep 0.01; done`, time.Hour)
	require.NoFileExists(t, pidFile)
	require.False(t, failure.Killed)
}

func TestAProgramThatIgnoresTheStopIsKilled(t *testing.T) {
	_, failure := stopWhenReady(t, `trap '' TERM; : >$PIDFILE; sleep 300`, 50*time.Millisecond)
	require.True(t, failure.Killed)
}
