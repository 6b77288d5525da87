package main

import (
	"bytes"
	"context"
	"io"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestFlagsOfTheSingleWriterAreChecked(t *testing.T) {
	for line, want := range map[string]string{
		"demo --compare --duration 9s":         "--duration doesn't go with --compare",
		"demo --compare --promote-after 0":     "allowed are more than 0",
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
