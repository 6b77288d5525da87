package main

import (
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
	"github.com/anywriter/anywriter/simnode/explore"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

func TestALogShowsEachFindingAtOnceAndTheTimeLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		p := newProgress(io.Discard)
		p.log = &log
		p.show(explore.Progress{Found: "POST /a: lost write \x1b[2J"})
		require.Equal(t, "found: POST /a: lost write \ufffd[2J\n", log.String())
		virtualtime.Sleep(logInterval)
		p.show(explore.Progress{Runs: 7, Phase: "the first round", Left: 170 * time.Second})
		require.Contains(t, log.String(), "exploring: run 7, 15 s, about 3 min left, the first round\n")
	})
}

func TestAnInterruptedSweepPrintsItsReportAndHasNoVerdict(t *testing.T) {
	var stdout, stderr strings.Builder
	o := outcome{report: &report.Report{End: report.Interrupted, Routes: []report.Route{{Route: "POST /a"}}}, reason: errInterrupted.Error()}
	require.Equal(t, exitStatus(exitNoVerdict), o.print(false, &stdout, &stderr))
	require.Contains(t, stdout.String(), "POST /a")
	require.Contains(t, stderr.String(), "interrupted")
}
