package runner

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/explore/internal/profile"
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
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
	// longWaits counts the requests that were watched for all of maxAfterResponse.
	longWaits int

	mu sync.Mutex
	// pending has the commits since the latest state. needsDump is set if it may lack some.
	pending   record.Delta
	needsDump bool
	// writes counts the statements and commits that may have changed rows or sequences, and saved is that
	// count at the latest state.
	writes, saved int
	request       *footprintBuilder // nil between two requests
	// inRequest has the sessions whose statement or transaction is a request's, and says whether it has written.
	inRequest    map[uint32]bool
	lastActivity time.Time
}

// ServiceURL returns the address of the service.
func (j *Journal) ServiceURL() string { return j.process.url }

// Visit runs the client, which may use the database too.
func (j *Journal) Visit(client Program) error { return j.runner.Visit(j.ctx, j.process.sim, client) }

// Close returns the states of the database, or nil if there was no request.
func (j *Journal) Close() (*History, error) {
	j.stopHooks()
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
// Begin again. shouldWrite says that the request's method and status suggest a write.
func (j *Journal) Begin() (end func(shouldWrite bool) record.Footprint) {
	image, calls := j.save(), j.runner.idleCalls.Load()
	b := &footprintBuilder{}
	j.setRequest(b)
	return func(shouldWrite bool) record.Footprint {
		j.awaitQuiet(shouldWrite && j.longWaits < maxLongWaits)
		j.setRequest(nil)
		b.Image, b.End, b.Effects = image, j.save(), b.Effects+int(j.runner.idleCalls.Load()-calls)
		rows := j.history.Between(b.Image, b.End)
		if !j.simulated && j.err == nil {
			b.useTables(rows, slices.Collect(maps.Keys(j.history.first.base.tables)))
		}
		return b.build(rows)
	}
}

func (j *Journal) setRequest(b *footprintBuilder) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.request = b
	clear(j.inRequest)
}

// A request may go on for a moment after its response. Later work belongs to no request, or to the next.
const quietAfterResponse, maxAfterResponse = 5 * time.Millisecond, 250 * time.Millisecond

// maxLongWaits bounds the cost for an API whose reads are POST requests.
const maxLongWaits = 60

func (j *Journal) awaitQuiet(awaitsWrite bool) {
	for began := time.Now(); time.Since(began) < maxAfterResponse; {
		err := j.process.sleep(j.ctx, quietAfterResponse)
		j.mu.Lock()
		quiet := len(j.inRequest) == 0 && time.Since(j.lastActivity) >= quietAfterResponse && (!awaitsWrite || j.request.writingTransactions > 0)
		j.mu.Unlock()
		if quiet || err != nil {
			return
		}
	}
	j.longWaits++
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
	if j.history.first, err = takeSnapshot(j.ctx, j.process.admin, dump); err == nil {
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
	step := historyStep{rows: rows, sequences: sequenceValues{}}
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
	rows, needsDump, changed = j.pending, j.needsDump || !j.simulated, j.writes != j.saved
	j.pending, j.needsDump, j.saved = record.Delta{}, false, j.writes
	return rows, needsDump, changed
}

// dump returns all rows. If a commit has come meanwhile, the dump may or may not have it, so the next
// state needs a dump too.
func (j *Journal) dump() (hook.Dump, error) {
	j.takePending()
	dump, err := j.process.dump(j.ctx)
	j.mu.Lock()
	defer j.mu.Unlock()
	j.needsDump = j.needsDump || j.writes != j.saved
	return dump, err
}

// before assigns a statement to the request, unless the service is known to send it by itself. A
// transaction stays with whatever has begun it.
func (j *Journal) before(_ context.Context, st hook.Statement) (none hook.Action) {
	text, origins := j.runner.classify(st.SQL), j.process.gate.origins
	if st.Client != serviceClient || text.Role != record.Reads && text.Role != record.Works || driverQuery.MatchString(st.SQL) {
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
		origins.SawInRecording(text.Shape)
	}
	return none
}

func (j *Journal) after(st hook.Statement, result hook.Result) {
	role := j.runner.classify(st.SQL).Role
	j.mu.Lock()
	defer j.mu.Unlock()
	if role == record.Works || role == record.Commits {
		j.writes++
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
	j.needsDump, j.writes = j.needsDump || commit.Schema, j.writes+1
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
		j.lastActivity = time.Now()
		if wrote {
			j.request.writingTransactions++
		}
	}
}
