package driver_test

import (
	"context"
	"math"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
)

// The loads of benchFullPool.
const (
	fullPoolDeadline = 100 * time.Millisecond
	fullPoolLoadTime = 8 * time.Second
	// fullPoolStallAt is when the statements of a load begin to hang.
	fullPoolStallAt = time.Second
)

// fullPoolLoad is a load that fills a pool of tightConns connections.
type fullPoolLoad struct {
	name string
	// share is the rate of calls, as a share of the pool's capacity.
	share float64
	// sigma is that of the statements' log-normal times, whose median is medianStatement.
	sigma float64
	// stall is how long all statements hang, from fullPoolStallAt on.
	stall time.Duration
	// work is what each call does. Reads and Pings are quick.
	work tightWork
}

// benchFullPool offers each load to each client without a key. A call is possible if it would have met
// its deadline on a connection of its own.
func benchFullPool(b *testing.B, dsn string) {
	for _, load := range []fullPoolLoad{
		{name: "a fifth too many", share: 1.2, sigma: 0.5},
		{name: "long tail", share: 1.2, sigma: 1},
		{name: "stall", share: 0.85, sigma: 1, stall: 500 * time.Millisecond},
	} {
		b.Run(load.name, func(b *testing.B) {
			perSecond := load.share * load.poolCapacity(b, dsn)
			for _, c := range tightClients {
				if c.grace != 0 {
					continue
				}
				b.Run(c.name, func(b *testing.B) {
					c.measure(b, dsn, tightExec, func(client tightClient, total *tightResult) { load.offer(b, client, perSecond, total) })
					b.ReportMetric(perSecond, "calls/s")
				})
			}
		})
	}
	b.Run("quick beside slow", func(b *testing.B) { benchQuickBesideSlow(b, dsn) })
}

// The quick calls of benchQuickBesideSlow, which together need a few percent of the connections.
const (
	quickReadsPerSecond = 200
	pingsPerSecond      = 50
)

// benchQuickBesideSlow offers transactions at twice the pool's capacity, and beside them reads and Pings
// that take no time on the server.
func benchQuickBesideSlow(b *testing.B, dsn string) {
	slow := fullPoolLoad{share: 2, sigma: 0.5, work: tightTx}
	perSecond := slow.share * slow.poolCapacity(b, dsn)
	for _, c := range tightClients {
		if c.grace != 0 {
			continue
		}
		b.Run(c.name, func(b *testing.B) {
			var reads, pings tightResult
			c.measure(b, dsn, tightTx, func(client tightClient, transactions *tightResult) {
				var quick sync.WaitGroup
				quick.Go(func() { fullPoolLoad{work: tightRead}.offer(b, client, quickReadsPerSecond, &reads) }) // ends with its load
				quick.Go(func() { fullPoolLoad{work: tightPing}.offer(b, client, pingsPerSecond, &pings) })      // ends with its load
				slow.offer(b, client, perSecond, transactions)
				quick.Wait()
			})
			b.ReportMetric(reads.percentInTime(), "%-of-reads")
			b.ReportMetric(pings.percentInTime(), "%-of-Pings")
		})
	}
}

// statements returns the times of the load's first statements, which are the same for each client.
func (l fullPoolLoad) statements(n int) []time.Duration {
	random := rand.New(rand.NewPCG(1, 1))
	statements := make([]time.Duration, n)
	if l.work == tightRead || l.work == tightPing {
		return statements
	}
	for i := range statements {
		statements[i] = time.Duration(float64(medianStatement) * math.Exp(l.sigma*random.NormFloat64()))
	}
	return statements
}

// poolCapacity measures how many calls a second pgxpool completes if all its connections are busy, and
// no call has a deadline.
func (l fullPoolLoad) poolCapacity(b *testing.B, dsn string) float64 {
	client := openTightPgxpool(b, dsn, 0, new(atomic.Int64))
	fillPool(b, client, l.work)
	const callsPerConn = 400
	statements := l.statements(tightConns * callsPerConn)
	var begun, busyNanos atomic.Int64
	all := gang{tightConns, func(ctx context.Context) error {
		began := time.Now()
		_, err := client(ctx, l.work, statements[begun.Add(1)-1].Seconds())
		busyNanos.Add(int64(time.Since(began)))
		return err
	}}
	require.NoError(b, all.run(callsPerConn))
	return float64(begun.Load()) * tightConns / time.Duration(busyNanos.Load()).Seconds()
}

// offer runs the load once, and adds its calls to a result.
func (l fullPoolLoad) offer(b *testing.B, client tightClient, perSecond float64, result *tightResult) {
	gap := time.Duration(float64(time.Second) / perSecond)
	var calls sync.WaitGroup
	began := time.Now()
	for i, statement := range l.statements(int(fullPoolLoadTime / gap)) {
		at := time.Duration(i) * gap
		if stallLeft := fullPoolStallAt + l.stall - at; at >= fullPoolStallAt && stallLeft > 0 {
			statement += stallLeft
		}
		longtest.Elapse(b, time.Until(began.Add(at)))
		calls.Go(func() { // ends with its deadline
			deadline := time.Now().Add(fullPoolDeadline)
			ctx, cancel := context.WithDeadline(context.Background(), deadline)
			defer cancel()
			atCommit, err := client(ctx, l.work, statement.Seconds())
			result.add(statement < fullPoolDeadline, time.Since(deadline), atCommit, err)
		})
	}
	calls.Wait()
}
