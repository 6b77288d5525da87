package health

import (
	"runtime"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

// TestAnswerThatWaitsForCPUCounts has the monitor run ahead of the goroutine that is about
// to read a node's answer, as it does in a process without CPU time to spare.
func TestAnswerThatWaitsForCPUCounts(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	m := NewMonitor(Config{Nodes: []Node{{Name: "answers"}, {Name: "frozen"}}})
	now := time.Now()
	for _, n := range m.nodes {
		n.machine = stateMachine{State: Up}
		n.beginProbe(now.Add(-Ceiling), 0)
	}
	go m.nodes[0].Pulse.Touch() // ends at once
	m.advance(now)
	assert.Equal(t, Up, m.nodes[0].machine.State)
	assert.Equal(t, Down, m.nodes[1].machine.State)
}
