package health_test

import (
	"context"
	"fmt"
	"syscall"

	"github.com/anywriter/anywriter/health"
)

// A monitor probes two nodes, of which one refuses connections. A real probe would send a request.
func Example() {
	monitor := health.NewMonitor(health.Config{Nodes: []health.Node{
		{Name: "n1", Probe: func(context.Context) error { return nil }},
		{Name: "n2", Probe: func(context.Context) error { return syscall.ECONNREFUSED }},
	}})
	monitor.Start()
	defer monitor.Close()

	view := monitor.View()
	for view.Reports[0].State != health.Up || view.Reports[1].State != health.Down {
		<-view.Superseded()
		view = monitor.View()
	}
	for _, node := range view.Reports {
		fmt.Println(node.Name, node.State, "serving:", node.Serving())
	}
	// Output:
	// n1 Up serving: true
	// n2 Down serving: false
}

// A node's connections keep breaking, so its breaker opens and admits no more operations.
func ExampleBreaker() {
	breaker := health.NewBreaker("n1")
	failures := 0
	for {
		done, ok := breaker.Allow()
		if !ok {
			break
		}
		failures++
		done(health.BreakerFailure)
	}
	fmt.Println(breaker.State(), "after", failures, "failures")
	// Output: open after 5 failures
}
