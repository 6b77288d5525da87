package main

import (
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/cmd/anywriter/internal/page"
	"github.com/anywriter/anywriter/simnode"
)

// serveSim starts the page of a simulator, with a driver of its own.
func serveSim(ctx context.Context, http httpFlag, sim *simnode.Sim, stderr io.Writer) (line string, stop func(), err error) {
	c, err := cluster.Open(ctx, cluster.Config{DSNs: []string{sim.DSN() + followMembers + usualBalancer + "&application_name=" + page.Application}})
	if err != nil {
		return "", nil, err
	}
	config := page.Simulated("sim", sim, c)
	config.Clients = true
	config.Traffic = traffic{cluster: c, writes: sim.Storage() != nil}.run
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

// traffic is the sample load of the page, as large as the demo's.
type traffic struct {
	cluster *cluster.Cluster
	writes  bool // false in front of PostgreSQL, whose data are the user's
}

// run sends statements until ctx ends. Their errors are expected: the user injects faults.
func (t traffic) run(ctx context.Context) {
	var clients sync.WaitGroup
	for i := range uint64(demoClients) {
		clients.Go(func() { // ends with ctx
			for random := rand.New(rand.NewPCG(i, 0)); ; {
				select {
				case <-ctx.Done():
					return
				case <-time.After(time.Duration(random.Int64N(int64(2 * time.Second / demoRate)))):
					t.send(ctx, random.IntN(demoAccounts), random.IntN(2) == 0)
				}
			}
		})
	}
	clients.Wait()
}

func (t traffic) send(ctx context.Context, id int, write bool) {
	sql := "select n from anywriter_traffic where id = $1"
	if !t.writes {
		sql = "select $1::int"
	} else if write {
		sql = "insert into anywriter_traffic as t values ($1, 1) on conflict (id) do update set n = t.n + 1"
	}
	s := t.cluster.NewSession()
	defer s.Release()
	var failed *cluster.OpError
	if _, err := s.Exec(ctx, sql, []any{id}); errors.As(err, &failed) && failed.SQLState == "42P01" { // undefined_table
		_, _ = s.Exec(ctx, "create table if not exists anywriter_traffic (id int primary key, n bigint)", nil)
	}
}
