package commitfence

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"
	"uuid"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/cluster/internal/commitfence/xid"
	"github.com/anywriter/anywriter/cluster/internal/pgerr"
	"github.com/anywriter/anywriter/cluster/internal/topology"
	"github.com/anywriter/anywriter/cluster/internal/wire/bundle"
	"github.com/anywriter/anywriter/cluster/internal/wire/prepared"
	"github.com/anywriter/anywriter/internal/dsn"
	"github.com/anywriter/anywriter/internal/fence"
	"github.com/anywriter/anywriter/internal/sqlstate"
)

// Fence is a cluster's configured commit fence; package fence explains the mechanism. The zero
// value is a disabled fence.
type Fence struct {
	On    bool
	Table fence.Table
	// mode is the value of commit_fence.
	mode   string
	owner  string
	insert string
	// timeout limits Resolve.
	timeout time.Duration
	// usesCallerDeadline is set if the caller's deadline may extend timeout.
	usesCallerDeadline bool
	warned             *atomic.Bool
	// fatalProbe is the row of a probe whose error has ended its session, as exit_on_error makes
	// every error do. Later probes only look for that row.
	fatalProbe *atomic.Pointer[ID]
}

// New prepares the fence of a valid configuration.
func New(s dsn.Settings) (Fence, error) {
	if !s.Fenced() {
		return Fence{}, nil
	}
	table, err := fence.ParseTable(s.FenceTable)
	return Fence{
		On: true, Table: table, mode: s.CommitFence, owner: s.FenceOwner, insert: table.Insert(),
		timeout: s.FenceResolveTimeout, usesCallerDeadline: !s.FenceResolveLimited(),
		warned: new(atomic.Bool), fatalProbe: new(atomic.Pointer[ID]),
	}, err
}

// ShouldWarn returns true on its first call only, so that the cluster warns once that nothing
// is fenced.
func (f *Fence) ShouldWarn() bool { return !f.warned.Load() && !f.warned.Swap(true) }

// ID identifies one transaction in the fence table. IDs must be unique, so an ID has 122
// random bits (a version 4 UUID, RFC 9562 section 5.4). They don't come from the driver's
// seed, which several processes may share. Random keys also spread the inserts over the whole
// index.
type ID uuid.UUID

func newID() ID { return ID(uuid.NewV4()) }

// String returns the UUID as text.
func (id ID) String() string { return uuid.UUID(id).String() }

// param is the only parameter of the fence's statements.
type param struct {
	values  [1][]byte
	oids    [1]uint32
	formats [1]int16
}

func (id *ID) param() param {
	return param{values: [1][]byte{id[:]}, oids: [1]uint32{fence.UUIDOID}, formats: [1]int16{1}}
}

// AddRow adds the row of a new transaction to a bundle, and stores its ID in id.
func (f *Fence) AddRow(b *bundle.Bundle, id *ID) {
	*id = newID()
	p := id.param()
	b.Params(f.insert, p.values[:], p.oids[:], p.formats[:], nil)
}

// examineTable returns an error unless the fence table can decide outcomes on a node: the
// engine enforces a unique key across all nodes, the table has the right definition, and only
// trusted roles can change it.
func (f *Fence) examineTable(ctx context.Context, n *topology.Node, conn *pgconn.PgConn) error {
	profile := n.Profile()
	if !profile.Fence.Valid {
		return fmt.Errorf("it decides nothing on engine %s: %s", profile, profile.Fence.Why)
	}
	relation, err := readTable(ctx, conn, profile, f.Table)
	if err != nil {
		return err
	}
	if err := relation.Check(f.owner); err != nil {
		return err
	}
	if err := checkUnsubscribed(ctx, n, conn, f.Table); err != nil {
		return err
	}
	if err := checkReplicated(ctx, conn, profile, f.Table); err != nil {
		return err
	}
	implicit, err := f.probeImplicitTx(ctx, conn)
	if err == nil {
		// After a failed probe, the result of the previous examination still holds.
		n.ImplicitTx.Store(implicit)
	}
	return err
}

// errRowGone means that the fence table has neither the transaction's row nor the abort marker
// that was just inserted.
var errRowGone = errors.New("the transaction's row isn't in the fence table any more: it may have been purged too early")

// isPermanent reports whether a retry can't help: the table is missing or not accessible, or
// no response can prove the outcome.
func isPermanent(err error) bool {
	code := pgerr.Code(err)
	return errors.Is(err, errRowGone) || errors.Is(err, xid.ErrUndecidable) || errors.Is(err, ErrNoAuthority) ||
		sqlstate.IsLastingRefusal(code) || sqlstate.ClassOf(code) == sqlstate.ClassDataException
}

// probeImplicitTx tests the fence table. It sends an insert and a failing statement before one
// Sync. If the row is absent afterwards, the server runs the statements before a Sync in one
// transaction, so an autocommit statement can be fenced too. An error means that rows can't be
// inserted or read.
func (f *Fence) probeImplicitTx(ctx context.Context, conn *pgconn.PgConn) (implicit bool, err error) {
	id := f.fatalProbe.Load()
	if id == nil {
		fresh := newID()
		id = &fresh
		if err := f.insertAndFail(ctx, conn, id); err != nil {
			return false, err
		}
	}
	// In native replication mode, Pgpool-II begins a transaction for the insert, and leaves it open
	// after the error. It would do the same to a fenced autocommit statement that fails.
	leftOpen := conn.TxStatus() != 'I'
	if leftOpen {
		if err := conn.Exec(ctx, "rollback").Close(); err != nil {
			return false, err
		}
	}
	rows, err := query(ctx, conn, f.Table.SelectAborted(), id.param())
	return err == nil && len(rows) == 0 && !leftOpen, err
}

// insertAndFail sends the insert of a row and a failing statement before one Sync.
func (f *Fence) insertAndFail(ctx context.Context, conn *pgconn.PgConn, id *ID) error {
	p := id.param()
	pipe := conn.StartPipeline(ctx)
	pipe.SendQueryParams(f.insert, p.values[:], p.oids[:], p.formats[:], nil)
	pipe.SendQueryParams("select 1/0", nil, nil, nil, nil)
	if err := pipe.Sync(); err != nil {
		return prepared.Abandon(pipe, err)
	}
	if err := discardResult(pipe); err != nil {
		return prepared.Abandon(pipe, err)
	}
	failure := discardResult(pipe)
	closeErr := pipe.Close()
	switch {
	case failure == nil:
		return errors.Join(errors.New("the server reported no error for a division by zero"), closeErr)
	case !conn.IsClosed():
		return nil
	case pgerr.Code(failure) == sqlstate.DivisionByZero:
		f.fatalProbe.Store(id)
	}
	return failure
}

// discardResult reads the next result of a pipeline, and returns its error.
func discardResult(pipe *pgconn.Pipeline) error {
	result, err := pipe.GetResults()
	if reader, ok := result.(*pgconn.ResultReader); ok && err == nil {
		_, err = reader.Close()
	}
	return err
}

// query runs a statement with the fence's parameter.
func query(ctx context.Context, conn *pgconn.PgConn, sql string, p param) ([][][]byte, error) {
	res := conn.ExecParams(ctx, sql, p.values[:], p.oids[:], p.formats[:], nil).Read()
	return res.Rows, res.Err
}
