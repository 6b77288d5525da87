package failover

import (
	"strings"
	"testing"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

// TestPatroni checks RunTx and the commit fences with synchronous replication. It takes the leader away in three
// ways, twice during commits, and lets it return as a standby. Patroni's ttl is 8 s. TestStockDeployments in
// sqltest/internal/network has the default timers.
//
//	go test ./sqltest/internal/failover -run TestPatroni -v
func TestPatroni(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	p := pgtest.StartPatroni(t)
	var addrs []string
	for _, m := range p.Members {
		addrs = append(addrs, m.Addr)
	}
	proxy := p.StartHAProxy(t)
	programs := append(fences(strings.Join(addrs, ",")), ours("HAProxy, no keys", proxy, ""), ours("HAProxy, table", proxy, "&commit_fence=table"))
	installFence(t, direct(t, p.Settle(t).Addr))

	for _, fault := range []struct {
		name string
		play func(*testing.T, banks, *pgtest.Member)
	}{
		{"switchover", func(t *testing.T, _ banks, leader *pgtest.Member) { p.Switchover(t, leader) }},
		{"kill", func(t *testing.T, all banks, leader *pgtest.Member) {
			duringCommits(t, p, leader, all, leader.Kill)
			p.Leader(t, leader)
			leader.Start(t)
		}},
		{"freeze", func(t *testing.T, all banks, leader *pgtest.Member) {
			duringCommits(t, p, leader, all, leader.Freeze)
			p.Leader(t, leader)
			all.progress(t)
			leader.Thaw(t)
		}},
	} {
		settled := false
		t.Run(fault.name, func(t *testing.T) {
			all := openBanks(t, programs, direct(t, p.Settle(t).Addr))
			all.run(t, func() {
				fault.play(t, all, p.Settle(t))
				p.Settle(t)
			})
			settled = true
			all.judge(t, direct(t, p.Settle(t).Addr))
		})
		if !settled {
			return
		}
	}
}

// duringCommits plays a fault while the programs wait for the answer to a COMMIT that the
// standbys will apply. These are the transfers that a careless retry runs twice.
func duringCommits(t *testing.T, p *pgtest.Patroni, leader *pgtest.Member, all banks, fault func(testing.TB)) {
	for _, m := range p.Members {
		if m != leader {
			defer m.HoldReplication(t)()
		}
	}
	all.awaitAll(t, direct(t, leader.Addr), "SyncRep")
	fault(t)
}
