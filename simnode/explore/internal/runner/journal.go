package runner

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/anywriter/anywriter/internal/friend"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/explore/internal/profile"
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/explore/internal/traffic"
	"github.com/anywriter/anywriter/simnode/hook"
)

// Journal follows the database of a service while a client uses it. It injects no fault, and holds no
// statement. Create it with Service.Record, and end it with Close.
type Journal struct {
	ctx       context.Context
	runner    *Runner
	process   *serviceProcess
	simulated bool
	// atFirstRequest is called before the first state is saved.
	atFirstRequest func(*simnode.Sim) error
	stopHooks      func()

	// These fields belong to the caller of Begin and of its result.
	history   History
	changes   record.Delta   // from the first state to the latest
	sequences sequenceValues // of the latest state
	err       error
	watches   profile.WatchPolicy
	late      []lateRequest

	mu sync.Mutex
	// pending has the commits since the latest state. needsDump is set if it may lack some.
	pending   record.Delta
	needsDump bool
	// changed is set if a statement or a commit may have changed rows or sequences since the latest state.
	changed bool
	request *footprintBuilder // nil between two requests
	// inRequest has the sessions whose statement or transaction is a request's, and says whether it has written.
	inRequest map[uint32]bool
	// isLate is set once the request has paused after its response.
	isLate bool
	// seenCalls is the value of Runner.idleCalls up to which the request has its calls.
	seenCalls int64
}

// ServiceURL returns the address of the service.
func (j *Journal) ServiceURL() string { return j.process.url }

// Publish makes the address that the service knows as its own lead to a recorder, until Close. It returns
// the URL for the client.
func (j *Journal) Publish(recorder string) (url string) { return j.runner.Front.leadTo(recorder) }

// Visit runs the client, which may use the database too.
func (j *Journal) Visit(client Program) error { return j.runner.Visit(j.ctx, j.process.sim, client) }

// Close returns the states of the database, or nil if there was no request.
func (j *Journal) Close() (*History, error) {
	j.stopHooks()
	j.runner.Front.leadTo("")
	j.assignLateWork()
	if j.err != nil {
		return nil, fmt.Errorf("saving the service's database: %w", j.err)
	}
	if j.history.first == nil {
		return nil, nil
	}
	history := j.history // a copy doesn't keep the Journal's cluster in memory
	return &history, nil
}

// Begin saves the state before a request. The caller calls end after the response, and before it calls
// Begin again. end sets the exchange's Footprint, which Close may still change.
func (j *Journal) Begin() (end func(*traffic.Exchange)) {
	b := &footprintBuilder{Image: j.save()}
	j.setRequest(b)
	return func(x *traffic.Exchange) {
		defer j.setRequest(nil)
		j.update(func() { b.responded, b.lastActivity = time.Now(), time.Now() })
		if !j.awaitSilence(quietAfterResponse, profile.ShortWatch, nil) && j.isWriting() {
			j.awaitSilence(quietAfterResponse, profile.MaxWatch, nil)
		}
		j.update(func() { j.isLate = true })
		x.Footprint = j.footprint()
		if silence := j.watches.Silence(x, x.Footprint); silence > 0 {
			j.watch(x, silence)
		} else {
			x.Footprint.IsComplete = j.watches.IsComplete(x, x.Footprint)
		}
	}
}

func (j *Journal) setRequest(b *footprintBuilder) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.request, j.isLate, j.seenCalls = b, false, j.runner.idleCalls.Load()
	clear(j.inRequest)
}

// update calls f under the mutex, after it has added the latest calls of stubs to the request.
func (j *Journal) update(f func()) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if calls := j.runner.idleCalls.Load(); calls > j.seenCalls {
		j.request.Calls, j.request.lastActivity, j.seenCalls = j.request.Calls+int(calls-j.seenCalls), time.Now(), calls
	}
	f()
}

// quietAfterResponse is the pause after which work that follows a response is late.
const quietAfterResponse = 5 * time.Millisecond

// awaitSilence waits until the request has been silent for some time, and reports false if it goes on beyond
// limit. isDone, if not nil, is called after each further piece of work, and may end the wait.
func (j *Journal) awaitSilence(silence, limit time.Duration, isDone func() bool) bool {
	var checked time.Time
	j.update(func() { checked = j.request.lastActivity })
	for began := time.Now(); time.Since(began) < limit && j.process.sleep(j.ctx, quietAfterResponse) == nil; {
		var last time.Time
		var busy bool
		j.update(func() { last, busy = j.request.lastActivity, len(j.inRequest) > 0 })
		switch {
		case busy, time.Since(last) < quietAfterResponse:
		case time.Since(last) >= silence, last != checked && isDone != nil && isDone():
			return true
		default:
			checked = last
		}
	}
	return false
}

// isWriting reports whether the request has a write that isn't committed yet.
func (j *Journal) isWriting() bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return slices.Contains(slices.Collect(maps.Values(j.inRequest)), true)
}

// footprint saves the present state, and returns what the request has done so far.
func (j *Journal) footprint() record.Footprint {
	var b *footprintBuilder
	j.update(func() { b = j.request.clone() })
	b.End, b.Effects = j.save(), b.Effects+b.Calls
	rows := j.history.Between(b.Image, b.End)
	if !j.simulated && j.err == nil {
		b.useTables(rows, slices.Collect(maps.Keys(j.history.first.base.tables)))
	}
	return b.build(rows)
}

// lateRequest is a request that a write or a call has followed, unless that was a poller's.
type lateRequest struct {
	// exchange has the footprint without the late work, and whole is the one with it.
	exchange *traffic.Exchange
	whole    record.Footprint
	// writes has the shapes of the late statements that may write.
	writes []uint32
}

// watch keeps the next request waiting while this one may still write.
func (j *Journal) watch(x *traffic.Exchange, silence time.Duration) {
	ended := j.awaitSilence(silence, profile.MaxWatch, func() bool { return j.watches.IsComplete(x, j.footprint()) })
	var b footprintBuilder
	j.update(func() { b = *j.request })
	if len(b.lateWrites) == 0 && b.Calls == x.Footprint.Calls {
		x.Footprint.IsComplete = ended && len(b.Late.Statements) == 0
		j.watches.Saw(x, x.Footprint, x.Footprint)
		return
	}
	whole := j.footprint()
	whole.IsComplete, whole.Late.Effects, whole.Late.Delay = ended, whole.Effects-x.Footprint.Effects, b.lastActivity.Sub(b.responded)
	j.late = append(j.late, lateRequest{x, whole, b.lateWrites})
	j.watches.Saw(x, x.Footprint, whole)
}

// assignLateWork gives each request its late work, unless the service does the same without a request.
func (j *Journal) assignLateWork() {
	if len(j.late) == 0 {
		return
	}
	calls, origins := j.runner.idleCalls.Load(), j.process.gate.origins
	j.process.gate.setMode(modeObserving)
	_ = j.process.sleep(j.ctx, min(time.Since(j.process.started), maxObservation)) // the caller notices either end
	isPolled := func(shape uint32) bool { return origins.Of(shape) == profile.Background }
	for _, r := range j.late {
		hasCall := r.whole.Calls > r.exchange.Footprint.Calls && j.runner.idleCalls.Load() == calls
		if !hasCall && len(slices.DeleteFunc(r.writes, isPolled)) == 0 {
			continue
		}
		isLatePoll := func(shape uint32) bool {
			return isPolled(shape) && !slices.Contains(r.exchange.Footprint.Statements, shape)
		}
		r.whole.Statements = slices.DeleteFunc(r.whole.Statements, isLatePoll)
		r.whole.Late.Statements = slices.DeleteFunc(r.whole.Late.Statements, isPolled)
		for _, shape := range r.whole.Late.Statements {
			origins.SawInRecording(shape)
		}
		r.exchange.Footprint = r.whole
	}
}

// save returns the number of the present state. Close reports an error.
func (j *Journal) save() int {
	switch {
	case j.err != nil:
	case j.history.first == nil:
		j.err = j.saveFirst()
	default:
		j.err = j.saveStep()
	}
	return len(j.history.steps)
}

func (j *Journal) saveFirst() error {
	if err := j.atFirstRequest(j.process.sim); err != nil {
		return err
	}
	dump, err := j.dump()
	if err != nil {
		return err
	}
	if j.history.first, err = takeSnapshot(j.ctx, j.process.sim, j.process.admin, dump); err == nil {
		j.sequences = j.history.first.sequences
	}
	return err
}

func (j *Journal) saveStep() error {
	rows, needsDump, changed := j.takePending()
	if !changed {
		return nil
	}
	if needsDump {
		dump, err := j.dump()
		if err != nil {
			return err
		}
		all := record.Dumped(dump)
		all.Merge(j.history.first.base.rows, -1)
		all.Merge(j.changes, -1)
		rows = maps.Collect(maps.All(all)) // a map doesn't shrink
	}
	order, err := friend.Of(j.process.sim).SaveRowOrder(j.ctx, j.process.sim, j.history.orderAt(len(j.history.steps)))
	if err != nil {
		return err
	}
	step := historyStep{rows: rows, order: order, sequences: sequenceValues{}}
	j.changes.Merge(rows, 1)
	j.history.steps = append(j.history.steps, step)
	now, err := readSequences(j.ctx, j.process.admin, slices.Sorted(maps.Keys(j.sequences)))
	if err != nil {
		if j.changes.HasTable(record.SchemaTable) { // a sequence may be gone, and the state is unusable
			return nil
		}
		return err
	}
	for name, value := range now {
		if j.sequences[name] != value {
			step.sequences[name] = value
		}
	}
	j.sequences = now
	return nil
}

// takePending returns and forgets what has happened since the latest state.
func (j *Journal) takePending() (rows record.Delta, needsDump, changed bool) {
	j.mu.Lock()
	defer j.mu.Unlock()
	rows, needsDump, changed = j.pending, j.needsDump || !j.simulated, j.changed
	j.pending, j.needsDump, j.changed = record.Delta{}, false, false
	return rows, needsDump, changed
}

// dump returns all rows. If a commit has come meanwhile, the dump may or may not have it, so the next
// state needs a dump too.
func (j *Journal) dump() (hook.Dump, error) {
	j.takePending()
	dump, err := j.process.dump(j.ctx)
	j.mu.Lock()
	defer j.mu.Unlock()
	j.needsDump = j.needsDump || j.changed
	return dump, err
}

// before assigns a statement to the request, unless the service is known to send it by itself. A
// transaction stays with whatever has begun it.
func (j *Journal) before(_ context.Context, st hook.Statement) (none hook.Action) {
	text, origins := j.runner.classify(st.SQL), j.process.gate.origins
	if st.Client != serviceClient || !text.UsesData() || driverQuery.MatchString(st.SQL) {
		return none
	}
	var args []hook.Value
	if st.Args != nil {
		args = st.Args()
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	if wrote, open := j.inRequest[st.PID]; j.request != nil && (open || origins.Of(text.Shape) != profile.Background) {
		j.inRequest[st.PID] = wrote || text.Role == record.Works
		j.request.addStatement(text.Shape, st.SQL, args)
		if j.isLate {
			j.request.addLate(text)
		} else {
			origins.SawInRecording(text.Shape)
		}
	}
	return none
}

func (j *Journal) after(st hook.Statement, result hook.Result) {
	role := j.runner.classify(st.SQL).Role
	j.mu.Lock()
	defer j.mu.Unlock()
	if role == record.Works || role == record.Commits {
		j.changed = true
	}
	if _, ok := j.inRequest[st.PID]; ok {
		j.request.Reads = append(j.request.Reads, keysOf(result.Accesses, hook.Read)...)
	}
	if j.request != nil && result.Code != "" && result.Code != "25P02" { // that only follows an earlier error
		j.request.LastError = "the SQL error " + result.Code + " " + result.Message
	}
}

func (j *Journal) committed(client hook.Session, commit hook.Commit) (none hook.Action) {
	if commit.Code != "" {
		return none
	}
	rows := record.Changed(commit.Changes)
	j.mu.Lock()
	defer j.mu.Unlock()
	j.pending.Merge(rows, 1)
	j.needsDump, j.changed = j.needsDump || commit.Schema, true
	if _, ok := j.inRequest[client.PID]; ok {
		j.request.addCommit(commit, rows)
	}
	return none
}

func (j *Journal) transactionEnded(client hook.Session) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if wrote, ok := j.inRequest[client.PID]; ok {
		delete(j.inRequest, client.PID)
		j.request.lastActivity = time.Now()
		if wrote {
			j.request.writingTransactions++
		}
	}
}
