package main

import (
	"bytes"
	"context"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cmd/anywriter/internal/compare"
)

func TestFlagsOfTheSingleWriterAreChecked(t *testing.T) {
	for line, want := range map[string]string{
		"demo --compare --duration 9s":         "--duration doesn't go with --compare",
		"demo --compare --promote-after 0":     "must be positive and at most 1h, got 0s",
		"demo --endpoint-delay 1s":             "--endpoint-delay needs --compare",
		"sim --promote-after 1s":               "need --single-writer or --aurora",
		"sim --aurora --endpoint-delay -1s":    "may not be negative",
		"sim --single-writer --postgres host=": "not --postgres",
	} {
		var stderr bytes.Buffer
		require.Equal(t, exitUsage, run(t.Context(), strings.Fields(line), io.Discard, &stderr), line)
		require.Contains(t, stderr.String(), want)
	}
}

func TestComparisonFits80Columns(t *testing.T) {
	column := compare.Column{Title: "single writer, anywriter", Endpoint: "cluster and reader", Writes: 1650, FailedWrites: 1002}
	result := &compare.Result{Config: compare.Config{Nodes: 3}, Columns: slices.Repeat([]compare.Column{column}, 4)}
	text := comparisonText(result, 80)
	requireFits80Columns(t, text)
	require.Contains(t, text, "    single writer,\n    anywriter           anywriter           anywriter           anywriter\n")
	require.Contains(t, text, "failed writes\n    1002 of 1650        1002 of 1650        1002 of 1650        1002 of 1650\n")
	require.Equal(t, result.String(), comparisonText(result, 0), "a file gets Markdown")
	require.Equal(t, result.String(), comparisonText(result, 200))
}

// untilReader keeps what is written, and calls stop at the line of the reader endpoint.
type untilReader struct {
	text strings.Builder
	stop func()
}

func (w *untilReader) Write(p []byte) (int, error) {
	if bytes.Contains(p, []byte("  reader ")) || bytes.Contains(p, []byte("psql")) {
		w.stop()
	}
	return w.text.Write(p)
}

func TestSimPrintsTheEndpoints(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	out := &untilReader{stop: cancel}
	require.Equal(t, exitOK, run(ctx, []string{"sim", "--port", "0", "--single-writer"}, out, io.Discard))
	require.Regexp(t, `  writer postgres://\S+\n  reader postgres://`, out.text.String())
}
