package stock

import (
	"errors"
	"fmt"
	"io"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/assert"

	"github.com/anywriter/anywriter/cluster"
)

// plantedHistory has a fault from 10 to 11 s, and writes that resume at 40 s. Its last call is the planted one,
// which the primary has as often as stored says.
func plantedHistory(route Route, fault Fault, planted call, stored int) history {
	planted.id, planted.client, planted.kind = 9, "DB", write
	h := history{cell: Cell{Route: route, Fault: fault}, fault: strike{began: 10 * time.Second, ended: 11 * time.Second}}
	h.stored = map[int64]int{1: 1, 2: 1, 3: 1, planted.id: stored}
	h.calls = []call{
		{id: 1, client: "DB", kind: write, began: 5 * time.Second, ended: 6 * time.Second},
		{id: 2, client: "DB", kind: write, began: 12 * time.Second, ended: 40 * time.Second},
		{id: 3, client: "Pool", kind: write, began: 12 * time.Second, ended: 40 * time.Second},
		planted,
	}
	return h
}

func during(began, ended time.Duration, err error) call {
	return call{began: began * time.Second, ended: ended * time.Second, err: err}
}

func TestOracle(t *testing.T) {
	const needless, hung, missing = "without being in flight", "still waited", "are missing"
	readOnly := &pgconn.PgError{Code: "25006"}
	for _, c := range []struct {
		name    string
		route   Route
		fault   Fault
		call    call
		stored  int
		finding string
	}{
		{"a write in flight fails", Listed, Kill, during(9, 11, io.EOF), 1, ""},
		{"a write fails before the fault", Listed, Kill, during(8, 9, io.EOF), 0, needless},
		{"a later write fails", Listed, Kill, during(12, 13, io.EOF), 0, needless},
		{"a write in flight gives up its wait", Listed, Kill, during(9, 39, fmt.Errorf("write: %w", cluster.ErrNoNode)), 0, needless},
		{"a standby refuses a write", HAProxy, Switchover, during(10, 12, readOnly), 0, needless},
		{"a write fails despite the drain", Listed, Drained, during(9, 11, io.EOF), 0, needless},
		{"a write waits for 30 s after the others", Listed, Kill, during(12, 70, nil), 1, ""},
		{"a write waits longer", Listed, Kill, during(12, 71, nil), 1, hung},
		{"a write never returns", Listed, Kill, during(12, 0, nil), 0, hung},
		{"a write is stored twice", Listed, Kill, during(9, 41, nil), 2, "stored twice"},
		{"a failover loses the last commit", Listed, Kill, during(8, 9, nil), 0, ""},
		{"a failover loses an earlier commit", Listed, Kill, during(3, 4, nil), 0, missing},
		{"the new primary loses a commit", Listed, Kill, during(41, 42, nil), 0, missing},
		{"a switchover loses the last commit", Listed, Switchover, during(8, 9, nil), 0, missing},
		{"a restart loses the last commit", OneServer, Kill, during(8, 9, nil), 0, missing},
	} {
		findings := plantedHistory(c.route, c.fault, c.call, c.stored).judge()
		if c.finding == "" {
			assert.Empty(t, findings, c.name)
		} else if assert.Len(t, findings, 1, c.name) {
			assert.Contains(t, findings[0], c.finding, c.name)
		}
	}
}

func TestOracleAllowsOneFailureForEachSilentSession(t *testing.T) {
	h := plantedHistory(Listed, LostMachine, during(12, 13, errors.New("the node is silent")), 0)
	assert.Len(t, h.judge(), 1)
	h.fault.silentSessions = 1
	assert.Empty(t, h.judge())
	h.calls[3].began, h.calls[3].ended = 41*time.Second, 42*time.Second
	assert.Len(t, h.judge(), 1, "the call began after the recovery")
}

func TestOracleNeedsWritesAfterTheFault(t *testing.T) {
	h := plantedHistory(Listed, Kill, during(1, 2, nil), 1)
	h.calls = h.calls[:2]
	assert.Equal(t, []string{"no write of the Pool has succeeded after the fault"}, h.judge())
}
