package differential_test

import (
	"context"
	"database/sql"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/anywriter/anywriter/internal/virtualtime"
)

// loadScenario is a program and the phases of its load, on servers that never fail.
type loadScenario struct {
	seed    uint64
	servers int
	program sqlProgram
	phases  []phase
}

func (s loadScenario) String() string { return fmt.Sprintf("%d servers; %v", s.servers, s.program) }

func (s loadScenario) replayCommand() string {
	return fmt.Sprint("replay: go test ./cluster/internal/differential -run TestDifferentialLoad -differential.seed ", s.seed)
}

// phase is what some goroutines do at the same time. Without goroutines it is a pause.
type phase struct {
	goroutines int
	// holds is set for nested work: each goroutine holds a connection until all have one, and
	// then writes on another.
	holds heldKind
	// Otherwise each goroutine runs statements for length, and at least one. Each takes up to
	// statement, and is followed by a pause of up to pause.
	length, statement, pause time.Duration
	// seed chooses those times.
	seed uint64
}

// heldKind says how a goroutine holds a connection.
type heldKind string

const (
	heldRows heldKind = "rows"
	heldTx   heldKind = "a transaction"
	heldConn heldKind = "a sql.Conn"
)

func (p phase) String() string {
	switch {
	case p.goroutines == 0:
		return fmt.Sprint("pause of ", p.length)
	case p.holds != "":
		return fmt.Sprintf("%d goroutines hold %s and call db.Exec", p.goroutines, p.holds)
	case p.length == 0:
		return fmt.Sprintf("burst of %d statements of up to %v", p.goroutines, p.statement)
	default:
		return fmt.Sprintf("%d goroutines for %v: statements of up to %v, pauses of up to %v", p.goroutines, p.length, p.statement, p.pause)
	}
}

// maxPhaseStatements roughly bounds the statements of a phase, and so the test's real time.
const maxPhaseStatements = 2000

func generateLoad(seed uint64) loadScenario {
	random := rand.New(rand.NewPCG(seed, 2))
	s := loadScenario{seed: seed, servers: pick(random, 1, 1, 2), program: generateProgram(random)}
	for range 2 + random.IntN(5) {
		s.phases = append(s.phases, generatePhase(random, s.program))
	}
	s.phases = append(s.phases, lightUse(random, pick(random, 15*time.Second, 15*time.Second, 70*time.Second)))
	return s
}

func generatePhase(random *rand.Rand, program sqlProgram) phase {
	p := phase{seed: random.Uint64()}
	switch kind := random.IntN(6); {
	case kind == 0:
		p.length = pick(random, 300*time.Millisecond, 3*time.Second, 15*time.Second, 70*time.Second)
	case kind == 1:
		return lightUse(random, pick(random, 3*time.Second, 15*time.Second))
	case kind == 2 && program.maxOpen != 1:
		p.goroutines, p.holds = pick(random, 3, 16, 16, 20, 40), pick(random, heldRows, heldTx, heldConn)
		if program.maxOpen != 0 { // with more, database/sql itself deadlocks
			p.goroutines = min(p.goroutines, program.maxOpen-1)
		}
	case kind <= 3:
		p.goroutines, p.statement = pick(random, 4, 16, 16, 40, 200), pick(random, 2*time.Millisecond, 20*time.Millisecond)
	default:
		p.goroutines = pick(random, 2, 4, 16, 16, 40)
		p.statement, p.pause = pick(random, 10*time.Millisecond, 200*time.Millisecond), pick(random, 0, 0, 50*time.Millisecond, time.Second)
		longest := maxPhaseStatements * (p.statement + p.pause) / 2 / time.Duration(p.goroutines)
		p.length = min(pick(random, 3*time.Second, 12*time.Second, 70*time.Second), longest)
	}
	return p
}

func lightUse(random *rand.Rand, length time.Duration) phase {
	pause := pick(random, 100*time.Millisecond, 400*time.Millisecond, 3*time.Second)
	return phase{goroutines: 1, length: length, statement: 2 * time.Millisecond, pause: pause, seed: random.Uint64()}
}

// loadClient runs phases on one DB, and records its calls.
type loadClient struct {
	db  *sql.DB
	env *environment

	mu sync.Mutex
	// calls has the calls of the current phase. Each is one checkout.
	calls  []loadCall
	lastID int64
	// ended counts the calls that have returned. reused is set once they outnumber the handles.
	ended  int64
	reused bool
	// unseenExpiries counts the handles that had expired by then.
	unseenExpiries int64
}

type loadCall struct {
	id    int64
	began time.Time
	took  time.Duration
	// work is how long the server needs for the statement.
	work time.Duration
	err  error
	// afterExpiry is set if database/sql had closed a handle for its age before the call.
	afterExpiry bool
}

// call runs the first statement of a checkout, which must pass its ID as $1.
func (c *loadClient) call(work time.Duration, run func(id int64) error) error {
	c.mu.Lock()
	c.lastID++
	call := loadCall{id: c.lastID, began: time.Now(), work: work, afterExpiry: c.expiredAfterReuse()}
	c.mu.Unlock()
	call.err = run(call.id)
	call.took = time.Since(call.began)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.calls = append(c.calls, call)
	c.ended++
	return call.err
}

// expiredAfterReuse reports whether a handle has expired since one was first reused. An earlier expiry
// may look like SetMaxIdleConns(0), so guarantees.md excludes it. The caller holds c.mu.
func (c *loadClient) expiredAfterReuse() bool {
	s := c.db.Stats()
	if !c.reused {
		handles := int64(s.OpenConnections) + s.MaxIdleClosed + s.MaxIdleTimeClosed + s.MaxLifetimeClosed
		c.reused, c.unseenExpiries = c.ended > handles, s.MaxLifetimeClosed
	}
	return s.MaxLifetimeClosed > c.unseenExpiries
}

// run returns the calls of a phase when all have ended.
func (c *loadClient) run(p phase) []loadCall {
	c.calls = nil
	if p.goroutines == 0 {
		virtualtime.Sleep(p.length)
	}
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	defer time.AfterFunc(p.length+opTimeout, cancel).Stop()
	var all, holding sync.WaitGroup
	holding.Add(p.goroutines)
	for i := range p.goroutines {
		all.Go(func() { // ends with its work, or with ctx
			if p.holds != "" {
				c.nest(ctx, p.holds, &holding)
			} else {
				c.repeat(ctx, p, rand.New(rand.NewPCG(p.seed, uint64(i))))
			}
		})
	}
	all.Wait()
	return c.calls
}

func (c *loadClient) repeat(ctx context.Context, p phase, random *rand.Rand) {
	for end := time.Now().Add(p.length); ; {
		busy, pause := random.Int64N(p.statement.Microseconds()), time.Duration(random.Int64N(int64(p.pause)+1))
		err := c.call(time.Duration(busy)*time.Microsecond, func(id int64) error {
			return c.db.QueryRowContext(ctx, timedReadSQL, id, busy).Scan(new(int64))
		})
		if err != nil || time.Until(end) <= pause {
			return
		}
		virtualtime.Sleep(pause)
	}
}

func (c *loadClient) nest(ctx context.Context, kind heldKind, holding *sync.WaitGroup) {
	var release func() error
	err := c.call(0, func(id int64) (err error) {
		release, err = c.hold(ctx, kind, id)
		return err
	})
	holding.Done()
	holding.Wait()
	if err == nil {
		_ = c.call(0, func(id int64) error { // call records the error
			_, err := c.db.ExecContext(ctx, insertSQL, id)
			return err
		})
	}
	if release != nil {
		_ = release() // fails only after a call has
	}
}

// hold begins a checkout that lasts until release, which is nil if there is none.
func (c *loadClient) hold(ctx context.Context, kind heldKind, id int64) (release func() error, err error) {
	switch kind {
	case heldRows:
		rows, err := c.db.QueryContext(ctx, readSQL, id, id)
		if err != nil {
			return nil, err
		}
		return rows.Close, nil
	case heldTx:
		tx, err := c.db.BeginTx(ctx, nil)
		if err != nil {
			return nil, err
		}
		_, err = tx.ExecContext(ctx, insertSQL, id)
		return tx.Commit, err
	default:
		conn, err := c.db.Conn(ctx)
		if err != nil {
			return nil, err
		}
		_, err = conn.ExecContext(ctx, insertSQL, id)
		return conn.Close, err
	}
}
