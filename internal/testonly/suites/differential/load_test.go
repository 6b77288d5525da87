package differential_test

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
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
	return fmt.Sprint("replay: go test ./internal/testonly/suites/differential -run TestDifferentialLoad -differential.seed ", s.seed)
}

// phase is what some goroutines do at the same time. Without goroutines it is a pause.
type phase struct {
	goroutines int
	// holds is set for nested work: each goroutine holds a connection until all have one, and
	// then writes on another.
	holds heldKind
	// Otherwise each goroutine repeats its work for length, and does it at least once. Each time it
	// takes up to statement, and is followed by a pause of up to pause.
	work                     workKind
	length, statement, pause time.Duration
	// seed chooses those times.
	seed uint64
	// hurried is set if that work has the shortest deadline that the driver has to meet.
	hurried bool
	// held connections are in use beside that work, from before its beginning to its end.
	held   int
	heldAs heldKind
}

// workKind says what a goroutine repeats. The zero value is a statement.
type workKind string

const (
	idleTx   workKind = "a transaction that is idle"
	nestedTx workKind = "a transaction that calls db.Query"
)

// heldKind says how a goroutine holds a connection.
type heldKind string

const (
	heldRows heldKind = "rows"
	heldTx   heldKind = "a transaction"
	heldConn heldKind = "a sql.Conn"
)

func (p phase) String() (text string) {
	switch {
	case p.goroutines == 0:
		return fmt.Sprint("pause of ", p.length)
	case p.holds != "":
		return fmt.Sprintf("%d goroutines hold %s and call db.Exec", p.goroutines, p.holds)
	case p.length == 0:
		text = fmt.Sprintf("burst of %d statements of up to %v", p.goroutines, p.statement)
	default:
		text = fmt.Sprintf("%d goroutines for %v: %s for up to %v, pauses of up to %v",
			p.goroutines, p.length, cmp.Or(p.work, "a statement"), p.statement, p.pause)
	}
	if p.hurried {
		text += fmt.Sprint(", with a deadline of ", p.deadline())
	}
	if p.held > 0 {
		text += fmt.Sprintf(", while %d others hold %s", p.held, p.heldAs)
	}
	return text
}

// checkouts returns how many checkouts the phase may need at once.
func (p phase) checkouts() int {
	if p.holds != "" || p.work == nestedTx {
		return p.held + 2*p.goroutines
	}
	return p.held + p.goroutines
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
	switch kind := random.IntN(7); {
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
		p = withPressure(random, program, p)
	default:
		p.goroutines, p.work = pick(random, 2, 4, 16, 16, 40, 64), pick(random, "", "", idleTx, nestedTx)
		if p.work == nestedTx && program.maxOpen != 0 && p.goroutines >= program.maxOpen {
			p.work = idleTx // database/sql itself would deadlock
		}
		p.statement = pick(random, 10*time.Millisecond, 40*time.Millisecond, 200*time.Millisecond, 900*time.Millisecond)
		p.pause = pick(random, 0, 0, 50*time.Millisecond, time.Second)
		longest := maxPhaseStatements * (p.statement + p.pause) / 2 / time.Duration(p.goroutines)
		p.length = min(pick(random, 3*time.Second, 12*time.Second, 70*time.Second), longest)
		p = withPressure(random, program, p)
	}
	return p
}

// withPressure may add held connections and a deadline, where the program has the handles for them.
// database/sql serves the callers that wait for a handle in random order, so they can have no deadline.
func withPressure(random *rand.Rand, program sqlProgram, p phase) phase {
	p.held, p.heldAs = pick(random, 0, 0, 8, 15, 15, 30), pick(random, heldRows, heldTx, heldConn)
	if program.maxOpen != 0 {
		p.held = max(min(p.held, program.maxOpen-p.goroutines-1), 0)
	}
	p.hurried = random.IntN(3) > 0 && !program.makesCallersWait(p)
	return p
}

// makesCallersWait reports whether SetMaxOpenConns may keep a call of a phase waiting.
func (p sqlProgram) makesCallersWait(during phase) bool {
	return p.maxOpen != 0 && during.checkouts() > p.maxOpen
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
	// unseenExpiries counts the handles that had expired by then, and those of releaseLast.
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
	// wakesPool is set if database/sql had no handle before the call. Only steadyClient sets it.
	wakesPool bool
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
// may look like SetMaxIdleConns(0), so the promise excludes it. The caller holds c.mu.
func (c *loadClient) expiredAfterReuse() bool {
	s := c.db.Stats()
	if !c.reused {
		handles := int64(s.OpenConnections) + s.MaxIdleClosed + s.MaxIdleTimeClosed + s.MaxLifetimeClosed
		c.reused, c.unseenExpiries = c.ended > handles, s.MaxLifetimeClosed
	}
	return s.MaxLifetimeClosed > c.unseenExpiries
}

// releaseLast ends a held checkout after all calls of a phase. If its handle has expired meanwhile, the
// driver may take it for a surplus one.
func (c *loadClient) releaseLast(release func()) {
	before := c.db.Stats().MaxLifetimeClosed
	release()
	c.unseenExpiries += c.db.Stats().MaxLifetimeClosed - before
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
	for range p.held {
		defer c.releaseLast(c.holdUntilReleased(ctx, p.heldAs))
	}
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
		err := c.work(ctx, p, time.Duration(busy)*time.Microsecond)
		if err != nil || time.Until(end) <= pause {
			return
		}
		virtualtime.Sleep(pause)
	}
}

// work does the work of a phase once.
func (c *loadClient) work(ctx context.Context, p phase, busy time.Duration) error {
	if p.hurried {
		var cancel func()
		ctx, cancel = context.WithTimeout(ctx, p.deadline())
		defer cancel()
	}
	read := func(id int64) error {
		return c.db.QueryRowContext(ctx, timedReadSQL, id, busy.Microseconds()).Scan(new(int64))
	}
	if p.work == "" {
		return c.call(busy, read)
	}
	return c.call(busy, func(id int64) error {
		commit, err := c.hold(ctx, heldTx, id)
		switch {
		case commit == nil:
			return err
		case err != nil:
		case p.work == nestedTx:
			err = c.call(busy, read)
		default:
			virtualtime.Sleep(busy)
		}
		return errors.Join(err, commit())
	})
}

func (c *loadClient) nest(ctx context.Context, kind heldKind, holding *sync.WaitGroup) {
	defer c.holdUntilReleased(ctx, kind)()
	holding.Done()
	holding.Wait()
	_ = c.call(0, func(id int64) error { // call records the error
		_, err := c.db.ExecContext(ctx, insertSQL, id)
		return err
	})
}

// holdUntilReleased records the beginning of a checkout as a call.
func (c *loadClient) holdUntilReleased(ctx context.Context, kind heldKind) (release func()) {
	var end func() error
	_ = c.call(0, func(id int64) (err error) { // call records the error
		end, err = c.hold(ctx, kind, id)
		return err
	})
	return func() {
		if end != nil {
			_ = end() // fails only after a call has
		}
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
