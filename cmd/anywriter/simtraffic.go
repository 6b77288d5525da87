package main

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/simnode"
)

const (
	// trafficWriters is how many of the clients write. The others only read, so reads go on while writes wait for a node.
	trafficWriters = demoClients / 2
	// trafficDrainTime lets the last statements of the traffic finish. The page would show cancelled ones as failures.
	trafficDrainTime = 500 * time.Millisecond
)

// traffic is the sample load of the page, as large as the demo's. On a healthy cluster none of its statements fails.
type traffic struct {
	sim     *simnode.Sim
	cluster *cluster.Cluster
	// tableLSN is a position of the log at which the table exists, or 0 if the table is yet to be created.
	tableLSN atomic.Uint64
}

func newTraffic(sim *simnode.Sim, c *cluster.Cluster) *traffic { return &traffic{sim: sim, cluster: c} }

// run sends statements until ctx ends. Their errors are expected: the user injects faults.
func (t *traffic) run(ctx context.Context) {
	statements, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	t.tableLSN.Store(0) // the user may have dropped the table
	var clients sync.WaitGroup
	for client := range demoClients {
		clients.Go(func() { // ends with ctx
			for random := rand.New(rand.NewPCG(uint64(client), 0)); ctx.Err() == nil; {
				select {
				case <-ctx.Done():
				case <-time.After(time.Duration(random.Int64N(int64(2 * time.Second / demoRate)))):
					t.send(statements, client, random.IntN(demoAccounts))
				}
			}
		})
	}
	<-ctx.Done()
	defer time.AfterFunc(trafficDrainTime, cancel).Stop()
	clients.Wait()
}

// send runs a client's next statement. Each writer has rows of its own, so that no two conflict.
func (t *traffic) send(ctx context.Context, client, row int) {
	id, isWriter := row*trafficWriters+client%trafficWriters, client < trafficWriters
	mayCreate := client == 0 && t.sim.Storage() != nil // in front of PostgreSQL the data are the user's
	switch {
	case mayCreate && t.tableLSN.Load() == 0:
		if t.exec(ctx, "create table if not exists anywriter_traffic (id int primary key, n bigint)") {
			t.tableLSN.Store(t.sim.LogLength())
		}
	case !t.allNodesHaveTable():
		t.exec(ctx, "select $1::int", id)
	case isWriter:
		t.exec(ctx, "insert into anywriter_traffic as t values ($1, 1) on conflict (id) do update set n = t.n + 1", id)
	default:
		t.exec(ctx, "select n from anywriter_traffic where id = $1", id)
	}
}

// allNodesHaveTable reports whether each working node has applied the creation of the table. A replica may lag behind it.
func (t *traffic) allNodesHaveTable() bool {
	lsn := t.tableLSN.Load()
	return lsn > 0 && !slices.ContainsFunc(t.sim.Nodes(), func(n *simnode.Node) bool {
		status := n.Status()
		return status.Err == nil && status.Applied < lsn
	})
}

// exec runs a statement, and notes if the table is gone.
func (t *traffic) exec(ctx context.Context, sql string, args ...any) (succeeded bool) {
	s := t.cluster.NewSession()
	defer s.Release()
	_, err := s.Exec(ctx, sql, args)
	if failed, ok := errors.AsType[*cluster.OpError](err); ok && failed.SQLState == "42P01" { // undefined_table
		t.tableLSN.Store(0)
	}
	return err == nil
}
