package main

import (
	"context"
	"io"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/cmd/anywriter/internal/page"
	"github.com/anywriter/anywriter/simnode"
)

// serveSim starts the page of a simulator, with a driver of its own.
func serveSim(ctx context.Context, http httpFlag, sim *simnode.Sim, stderr io.Writer) (line string, stop func(), err error) {
	c, err := cluster.Open(ctx, cluster.Config{DSNs: []string{pageDSN(sim)}})
	if err != nil {
		return "", nil, err
	}
	config := page.Simulated("sim", sim, c)
	config.Clients = true
	config.Traffic = newTraffic(sim, c).run
	server, err := http.serve(config, stderr)
	if err != nil {
		c.Close()
		return "", nil, err
	}
	return pageLine(server), func() {
		server.Close()
		c.Close()
	}, nil
}

// failsPromptly lets the page show an outage. By default a write would wait for outage_wait. And the 40001 of
// a lost majority would look like a hot row, whose writers queue and then fail one at a time.
const failsPromptly = "&acquire_timeout=1s&conflict_affinity=off"

// pageDSN returns the data source name of the page's own driver.
func pageDSN(sim *simnode.Sim) string {
	return sim.DSN() + followMembers + usualBalancer + failsPromptly + "&application_name=" + page.Application
}
