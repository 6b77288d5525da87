package cluster

import (
	"io"
	"log/slog"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/assert"

	"github.com/anywriter/anywriter/health"
)

func TestDebugRecordsAreFreeAtInfo(t *testing.T) {
	var e events
	e.init(EventListener{}, slog.New(slog.NewTextHandler(io.Discard, nil)))
	ctx := t.Context()
	r := retryRecord{attempt: 1, err: &OpError{Node: "a:1", SQLState: "40001", Err: &pgconn.PgError{Code: "40001"}}, wait: time.Second}
	assert.Zero(t, testing.AllocsPerRun(100, func() {
		e.logRetry(ctx, r)
		e.logBreakerChange("a:1", health.BreakerClosed, health.BreakerOpen)
	}))
	assert.False(t, e.attempts.Load() || e.calls.Load(), "a logger turns on no events of attempts")
}
