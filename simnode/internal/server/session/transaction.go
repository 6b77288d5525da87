package session

import (
	"slices"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/cache/mvcc"
	"github.com/anywriter/anywriter/simnode/internal/server/setting"
	"github.com/anywriter/anywriter/simnode/internal/value/sysid"
)

// txModes are the characteristics that SET TRANSACTION changes, and that AND CHAIN keeps.
type txModes struct {
	isolation  string
	readOnly   bool
	deferrable bool
}

// oneSnapshot reports whether all statements read at the snapshot of the first.
func (t txModes) oneSnapshot() bool {
	return t.isolation == setting.RepeatableRead || t.isolation == setting.Serializable
}

func (t txModes) level() mvcc.Isolation {
	if t.oneSnapshot() {
		return mvcc.RepeatableRead
	}
	return mvcc.ReadCommitted
}

// transaction is what belongs to the present transaction and is gone with it. The zero value
// stands for none. If queried is set, the isolation level is final.
type transaction struct {
	txModes
	began      time.Time // now()
	txn        *mvcc.Txn // nil until a command needs data, and again after its proposal or txManager.release
	queried    bool      // a snapshot was taken
	explicit   bool      // the client has sent BEGIN
	numbering  numbering
	heaviest   heaviest
	settings   setting.Mark
	savepoints []savepoint
}

func (t *transaction) active() bool { return !t.began.IsZero() }

func (t *transaction) setIsolation(level string) error {
	level, err := setting.CheckIsolation(setting.KeyTxIsolation, level)
	switch {
	case err != nil:
		return err
	case level == t.isolation:
		return nil
	case t.queried:
		return sqlerr.New("25001", "SET TRANSACTION ISOLATION LEVEL must be called before any query")
	case len(t.savepoints) > 0:
		return sqlerr.New("25001", "SET TRANSACTION ISOLATION LEVEL must not be called in a subtransaction")
	}
	t.isolation = level
	t.applyModes()
	return nil
}

// applyModes gives the transaction on the node, if it has read nothing, the present characteristics.
func (t *transaction) applyModes() {
	if t.txn == nil || t.queried || len(t.savepoints) > 0 {
		return
	}
	t.txn.Redefine(t.level(), t.readOnly)
	if t.isolation == setting.Serializable {
		t.txn.Serialize()
	}
}

// lastSeen is for statements that read nothing new: it names the newest LSN that
// the open transaction has looked at, 0 if none.
func (t *transaction) lastSeen() txlog.LSN {
	if t.txn == nil || !t.queried {
		return 0
	}
	return t.txn.Visibility.Seen()
}

// savepointNamed finds the newest savepoint of that name.
func (t *transaction) savepointNamed(name string) (int, error) {
	for i, p := range slices.Backward(t.savepoints) {
		if p.name == name {
			return i, nil
		}
	}
	return 0, sqlerr.New("3B001", "savepoint \"%s\" does not exist", name)
}

type savepoint struct {
	name     string
	mark     mvcc.Mark
	settings setting.Mark
	readOnly bool
	listens  int // the mark of the listener
}

// numbering is what a transaction has from the cluster's ledger.
type numbering struct {
	number uint64          // 0 until something asks for it
	of     *mvcc.Txn       // what the ledger knows it by
	seen   *sysid.Snapshot // of the present snapshot; nil until something asks for it
}

// heaviest is the statement of a transaction that has locked the most rows. A conflict counts
// against it (docs/internals/protocol.md, rule 23).
type heaviest struct {
	text string
	rows int
}

// weigh notes a statement that has run.
func (h *heaviest) weigh(text string, rows int) {
	if h.text == "" || rows > h.rows {
		h.text, h.rows = text, rows
	}
}
