package session

import (
	"context"
	"time"

	"github.com/anywriter/anywriter/simnode/hook"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/cache/access"
	"github.com/anywriter/anywriter/simnode/internal/cache/lock"
	"github.com/anywriter/anywriter/simnode/internal/cache/mvcc"
	"github.com/anywriter/anywriter/simnode/internal/schema/sequence"
	"github.com/anywriter/anywriter/simnode/internal/server/session/txblock"
	"github.com/anywriter/anywriter/simnode/internal/server/setting"
	"github.com/anywriter/anywriter/simnode/internal/value/sysid"
)

// txManager begins and ends the transactions of a session. No other type changes its fields.
//
// current is active exactly if block isn't Idle, except while a command ends it. Every transaction
// ends in end, and only release gives up all of its locks. A block that fails without a savepoint
// is released at once, and ends with the client's ROLLBACK.
type txManager struct {
	cfg    *Config
	policy policy

	// These parts have state that ends, or rolls back, with a transaction.
	db         *database
	settings   *setting.Values
	env        *environment
	statements *statementStore
	listener   *listener
	tracer     *tracer
	activity   *activity
	locks      *lock.Session
	seqs       *sequence.Session

	block   txblock.State
	current transaction
	timeout txTimeout
	// awaitLSN must be stable before the buffered responses leave for the client. It is 0 if none wait.
	awaitLSN txlog.LSN
}

// attach adds what a session has only after its login. Call it before the first transaction.
func (m *txManager) attach(locks *lock.Session, seqs *sequence.Session) {
	m.locks, m.seqs = locks, seqs
}

func (m *txManager) state() txblock.State { return m.block }

func (m *txManager) modes() txModes { return m.current.txModes }

// began returns now(), or the zero time outside a transaction.
func (m *txManager) began() time.Time { return m.current.began }

// depth counts the savepoints.
func (m *txManager) depth() int { return len(m.current.savepoints) }

// snapshotFixed reports whether the transaction has taken its only snapshot.
func (m *txManager) snapshotFixed() bool { return m.current.queried && m.current.oneSnapshot() }

// reportIdle shows in pg_stat_activity that the session waits for its client.
func (m *txManager) reportIdle() { m.activity.setIdle(m.status(), m.cfg.now) }

// status is the byte of ReadyForQuery.
func (m *txManager) status() byte {
	switch m.block {
	case txblock.Idle, txblock.Single:
		return 'I'
	case txblock.Failed:
		return 'E'
	default:
		return 'T'
	}
}

// inBlock reports whether commands that want a transaction of their own are refused.
func (m *txManager) inBlock() bool { return m.block == txblock.Open || m.block == txblock.Series }

// enter begins a command: it moves the block and starts the transaction that the
// command will run in.
func (m *txManager) enter(e txblock.Event) error {
	if err := m.policy.checkAge(); err != nil {
		return err
	}
	before := m.block
	moved := txblock.Step(before, e)
	if moved.Err != nil {
		return moved.Err
	}
	m.block = moved.Next
	m.tracer.switchLog()
	if before == txblock.Idle {
		m.startTransaction()
	}
	return nil
}

// enterFunction makes a function count as a transaction block, for LOCK TABLE and SET LOCAL.
func (m *txManager) enterFunction() (leave func()) {
	before := m.block
	m.block = txblock.Open
	return func() { m.block = before }
}

func (m *txManager) startTransaction() {
	v := &m.settings.Cached
	m.current = transaction{
		isolation: m.policy.begin(), readOnly: v.ReadOnly || m.cfg.readOnly(), deferrable: v.Deferrable,
		began:    m.cfg.now(),
		settings: m.settings.Mark(),
	}
	m.timeout.begin(v.TransactionTimeout)
}

// followSettings starts the timer when a SET assigns transaction_timeout, and stops it once the value is 0.
func (m *txManager) followSettings(assigned string) {
	switch limit := m.settings.Cached.TransactionTimeout; {
	case limit == 0:
		m.timeout.stop()
	case assigned == setting.KeyTransactionTimeout:
		m.timeout.start(limit)
	}
}

// txn makes sure that there is a transaction on the node.
func (m *txManager) txn() *mvcc.Txn {
	if m.current.txn == nil {
		m.current.txn = m.db.newTxn(m.current.level(), m.current.readOnly)
		m.current.txn.Locks.SetSession(m.locks)
		m.current.txn.SetLog(&m.tracer.log)
		m.current.txn.Visibility.Rewind(m.tracer.asOf)
		if m.current.isolation == setting.Serializable {
			m.current.txn.Serialize()
		}
		m.policy.initTxn(m.current.txn)
	}
	return m.current.txn
}

// snapshot gives the transaction the snapshot of a new statement: a new one in
// READ COMMITTED, the first one in REPEATABLE READ.
func (m *txManager) snapshot(ctx context.Context) (*mvcc.Txn, error) {
	if err := m.locks.Check(); err != nil {
		return nil, err
	}
	txn := m.txn()
	m.tracer.log.Hold(access.Schema, hook.Read) // as the locks of its tables are held
	if m.snapshotFixed() {
		return txn, nil
	}
	lsn, err := m.newSnapshot(ctx)
	if err != nil {
		return nil, err
	}
	txn.SetSnapshot(lsn)
	m.current.queried, m.current.numbering.seen = true, nil
	return txn, nil
}

// catalogSnapshot is snapshot that leaves REPEATABLE READ free to take another one.
func (m *txManager) catalogSnapshot(ctx context.Context) (*mvcc.Txn, error) {
	defer func(before bool) { m.current.queried = before }(m.current.queried)
	return m.snapshot(ctx)
}

// newSnapshot returns the LSN that a new statement reads at. With simnode.read_after_write =
// cluster it first waits until the node has every commit that was answered before the call.
func (m *txManager) newSnapshot(ctx context.Context) (txlog.LSN, error) {
	if m.cfg.SingleWriter.Standby && m.current.isolation == setting.Serializable {
		return 0, sqlerr.New("0A000", "cannot use serializable mode in a hot standby").WithHint("You can use REPEATABLE READ instead.")
	}
	m.policy.beforeSnapshot(ctx)
	if m.settings.Cached.ReadsCluster && m.cfg.LogEnd != nil {
		if err := m.db.awaitLog(ctx, txlog.LSN(m.cfg.LogEnd())); err != nil {
			return 0, err
		}
	}
	return m.cfg.Node.Snapshot(ctx)
}

// advance moves the statement's snapshot to lsn at least. A block with one snapshot keeps it, and
// fails with 40001 if it changes a database that has changed since.
func (m *txManager) advance(ctx context.Context, lsn txlog.LSN) error {
	if m.current.oneSnapshot() && m.inBlock() {
		return nil
	}
	if err := m.db.catchUp(ctx, lsn); err != nil {
		return err
	}
	lsn, err := m.cfg.Node.Snapshot(ctx)
	if err == nil {
		m.txn().SetSnapshot(lsn)
	}
	return err
}

// readAsOf carries out hook.Action.AsOf for the statement that is about to run.
func (m *txManager) readAsOf(lsn uint64) error {
	switch {
	case !m.tracer.tap.Detailed():
		return sqlerr.New("55000", "the hook's Action.AsOf needs Set.Detailed")
	case m.block == txblock.Open:
		return sqlerr.New("25001", "the hook's Action.AsOf cannot be given inside a transaction block").
			WithHint("Give it for the BEGIN.")
	}
	m.rewind(txlog.LSN(lsn))
	return nil
}

func (m *txManager) rewind(lsn txlog.LSN) {
	if m.tracer.asOf = lsn; m.current.txn != nil {
		m.current.txn.Visibility.Rewind(lsn)
	}
}

// waitStable waits until what the statements so far have seen may be told. A
// transaction that was taken over by a commit has nothing left to wait for.
func (m *txManager) waitStable(ctx context.Context) error {
	lsn := max(m.awaitLSN, m.current.lastSeen())
	m.awaitLSN = 0
	if lsn == 0 {
		return nil
	}
	return m.cfg.Node.WaitStable(ctx, lsn)
}

// deferWaitStable puts waitStable off until the responses are flushed, or the transaction commits.
func (m *txManager) deferWaitStable() { m.awaitLSN = max(m.awaitLSN, m.current.lastSeen()) }

// flush does the wait that deferWaitStable has put off.
func (m *txManager) flush(ctx context.Context) error {
	if m.awaitLSN == 0 {
		return nil
	}
	if err := m.waitStable(ctx); err != nil {
		return m.fail(ctx, err)
	}
	return nil
}

// takeAccesses ends a statement, and returns its accesses with those of its Parse and Bind.
func (m *txManager) takeAccesses() []hook.Access {
	if m.current.txn != nil {
		m.current.txn.Visibility.NoteHeld(&m.tracer.log)
	}
	m.listener.noteChannels()
	if m.block != txblock.Open && m.block != txblock.Failed {
		m.rewind(0)
	}
	return m.tracer.log.Take()
}

// number returns the transaction's number in the ledger. Without assign, a reader has none and gets 0.
func (m *txManager) number(assign bool) uint64 {
	n := &m.current.numbering
	if n.number == 0 && (assign || m.txn().HasWrites()) {
		n.of = m.txn()
		n.number = m.cfg.Ledger.Begin(n.of, m.cfg.Node.Applied())
		m.activity.setTransaction(n.number)
	}
	return n.number
}

// ledgerSnapshot is pg_current_snapshot().
func (m *txManager) ledgerSnapshot() sysid.Snapshot {
	n := &m.current.numbering
	if n.seen == nil {
		seen := m.cfg.Ledger.Snapshot(m.txn().Snapshot(), n.number)
		n.seen = &seen
	}
	return *n.seen
}

// withEscalation runs a statement. One that has lost too many conflicts locks its tables first
// (docs/internals/protocol.md, rule 23).
func (m *txManager) withEscalation(sql string, run func() (tag string, err error)) (string, error) {
	txn := m.txn()
	rows := txn.Locks.RowsLocked()
	txn.Locks.SetEscalationTimeout(m.cfg.Locks.EscalationTimeout(sql))
	tag, err := run()
	if txn == m.current.txn { // else a procedure has ended it
		txn.Locks.SetEscalationTimeout(0)
		m.current.heaviest.weigh(sql, txn.Locks.RowsLocked()-rows)
	}
	return tag, err
}
