package unchanged

import (
	"context"
	"database/sql"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

const (
	// burstSize requests arrive together.
	burstSize = 8
	// deadline is that of the requests in every second burst. The others have none.
	deadline = 30 * time.Second
	// poolSize is each program's SetMaxOpenConns and SetMaxIdleConns.
	poolSize = 16
)

// program is an application with tables of its own. It retries nothing.
type program interface {
	// serve handles request number n, and reports whether that kind of request writes.
	serve(ctx context.Context, n int) (writes bool, err error)
	// audit compares the tables, which it reads through db, with what the requests were told.
	audit(t *testing.T, db *sql.DB) damage
}

// damage counts what an audit has found.
type damage struct {
	// orphans are child rows without a parent.
	orphans int
	// jobsTwice are the runs of jobs that had run before.
	jobsTwice int
	// lost writes were acknowledged and are missing. doubled writes were applied more than once.
	lost, doubled int
}

func (d *damage) add(other damage) {
	d.orphans += other.orphans
	d.jobsTwice += other.jobsTwice
	d.lost += other.lost
	d.doubled += other.doubled
}

// compare adds the differences between the numbers that were acknowledged and those in a table.
func (d *damage) compare(acknowledged, stored []int) {
	times := map[int]int{}
	for _, n := range stored {
		times[n]++
	}
	d.doubled += len(stored) - len(times)
	for _, n := range acknowledged {
		if times[n] == 0 {
			d.lost++
		}
	}
}

// numbers is a list that several goroutines may append to.
type numbers struct {
	mu  sync.Mutex
	all []int
}

func (l *numbers) append(n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.all = append(l.all, n)
}

// request is a request that has ended.
type request struct {
	began, ended time.Time
	writes       bool
	err          error
}

// load sends requests to a program, and records them.
type load struct {
	program
	db *sql.DB
	// issued counts the requests that have got a number.
	issued atomic.Int64

	mu sync.Mutex
	// requests are in the order in which they ended.
	requests []request
}

func (l *load) nextNumber() int { return int(l.issued.Add(1)) - 1 }

func (l *load) send(n int) {
	ctx := context.Background()
	if n/burstSize%2 == 1 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, deadline)
		defer cancel()
	}
	began := time.Now()
	writes, err := l.serve(ctx, n)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.requests = append(l.requests, request{began, time.Now(), writes, err})
}

// saturate keeps burstSize requests running for d, and returns how many succeeded each second.
func (l *load) saturate(d time.Duration) float64 {
	began, before := time.Now(), len(l.requests)
	var running sync.WaitGroup
	for range burstSize {
		running.Go(func() { // ends after d
			for time.Since(began) < d {
				l.send(l.nextNumber())
			}
		})
	}
	running.Wait()
	succeeded := 0
	for _, r := range l.requests[before:] {
		if r.err == nil {
			succeeded++
		}
	}
	return float64(succeeded) / time.Since(began).Seconds()
}

// bursts sends the same requests to several loads, whether or not the earlier ones have ended. So a
// driver that makes requests wait gets no fewer of them than one that fails them at once.
type bursts struct {
	// began receives when a burst begins, if a caller is waiting for that.
	began chan struct{}
	// stop ends the bursts, and waits for the requests. It may be called again.
	stop func()
}

func startBursts(loads []*load, interval time.Duration) bursts {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	b := bursts{began: make(chan struct{}), stop: func() {
		cancel()
		running.Wait()
	}}
	running.Go(func() { // ends with stop
		tick := time.NewTicker(interval)
		defer tick.Stop()
		for round := 0; ; round++ {
			select {
			case <-tick.C:
			case <-ctx.Done():
				return
			}
			for i := range burstSize * len(loads) {
				l := loads[(round+i)%len(loads)] // no load is always the first
				n := l.nextNumber()
				running.Go(func() { l.send(n) }) // ends with the request
			}
			select {
			case b.began <- struct{}{}:
			default:
			}
		}
	})
	return b
}

// tally sums up the runs of a client.
type tally struct {
	damage
	requests int
	// inFlight are the errors of requests that were running at the fault. others are all other errors.
	inFlight, others []error
	// pause is the longest time in which one of the programs completed no write.
	pause time.Duration
}

func (s *tally) failed() int { return len(s.inFlight) + len(s.others) }

func (s *tally) add(other tally) {
	s.damage.add(other.damage)
	s.requests += other.requests
	s.inFlight = append(s.inFlight, other.inFlight...)
	s.others = append(s.others, other.others...)
	s.pause = max(s.pause, other.pause)
}

// span is the time in which a fault took effect. It is zero for a run without a fault.
type span struct{ from, to time.Time }

// tallyOf counts requests, which are in the order in which they ended.
func tallyOf(requests []request, fault span) tally {
	s := tally{requests: len(requests)}
	lastWrite := requests[0].began
	for _, r := range requests {
		s.pause = max(s.pause, r.ended.Sub(lastWrite))
		switch {
		case r.err == nil && r.writes:
			lastWrite = r.ended
		case r.err == nil:
		case !r.began.After(fault.to) && !r.ended.Before(fault.from):
			s.inFlight = append(s.inFlight, r.err)
		default:
			s.others = append(s.others, r.err)
		}
	}
	return s
}
