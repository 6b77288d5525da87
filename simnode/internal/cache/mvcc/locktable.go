package mvcc

import (
	"context"
	"errors"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/cache/index"
	"github.com/anywriter/anywriter/simnode/internal/cache/lock"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
)

// Statements lock their tables on their own node, and LOCK TABLE in the whole cluster
// (docs/protocol.md, rule 27). One key stands for a table in the node's lock table, and for its
// writers in certification.

// ClusterLocks is a session's way to the locks that all nodes see. *advisory.Session implements
// it, and describes the methods.
type ClusterLocks interface {
	TablesLocked() bool
	AwaitTable(ctx context.Context, oid uint32, m lock.Mode) (txlog.LSN, error)
	LockTable(ctx context.Context, oid uint32, m lock.Mode, wait bool) (bool, error)
	Certify(ctx context.Context, key txlog.KeyRef) error
}

// SetClusterLocks makes locks of tables hold beyond this node. The caller releases them there.
func (t *Txn) SetClusterLocks(c ClusterLocks) { t.cluster = c }

// TableUse is a table, and the mode in which a statement locks it.
type TableUse struct {
	oid  uint32
	mode lock.Mode
	key  txlog.Key // made when it is needed, if it is empty
}

// Use prepares the argument of UseTable, for all transactions of the same database.
func (t *Txn) Use(table *catalog.Table, mode lock.Mode) TableUse {
	return TableUse{table.OID, mode, index.TableKey(t.database, table.OID)}
}

// UseTable waits while a LOCK TABLE of any node excludes a use, and makes later ones of this node
// wait. Errors: 40P01, 55P03, context.Cause(ctx).
func (t *Txn) UseTable(ctx context.Context, u TableUse) error {
	// Of the three modes that statements take, each includes the lower ones.
	if slices.ContainsFunc(t.tables, func(had TableUse) bool { return had.oid == u.oid && had.mode >= u.mode }) {
		return nil
	}
	if u.key == "" {
		u.key = index.TableKey(t.database, u.oid)
	}
	err := t.acquire(ctx, u.key, u.mode)
	t.locks.Show(string(u.key))
	free := t.store.Applied() // before the look at the locks: one that comes later conflicts
	if err == nil && t.cluster != nil && t.cluster.TablesLocked() {
		ctx, cancel := t.patient(ctx)
		defer cancel()
		free, err = t.cluster.AwaitTable(ctx, u.oid, u.mode)
	}
	if err != nil {
		return err
	}
	if t.tables = append(t.tables, u); u.mode == lock.RowExclusive && t.cluster != nil {
		t.touch(u.key, txlog.ModeShared, free)
	}
	return nil
}

// TablesUsed counts the locks that UseTable has taken.
func (t *Txn) TablesUsed() int { return len(t.tables) }

// useRows is UseTable before a session locks a row.
func (t *Txn) useRows(ctx context.Context, table *catalog.Table) error {
	if t.cluster == nil || table.OID == catalog.RelationsOID {
		return nil
	}
	return t.UseTable(ctx, TableUse{oid: table.OID, mode: lock.RowShare})
}

// LockTable is LOCK TABLE. It waits for the transactions of this node that use the table, and
// for LOCK TABLE of any node. If it excludes writers, those that have begun on other nodes can't
// commit any more. Errors are those of LockRow.
func (t *Txn) LockTable(ctx context.Context, table *catalog.Table, mode lock.Mode, wait LockWait) error {
	ctx, cancel := t.patient(ctx)
	defer cancel()
	key := index.TableKey(t.database, table.OID)
	got, err := true, error(nil)
	if wait == Block {
		err = t.acquire(ctx, key, mode)
	} else {
		got = t.store.locks.TryAcquire(t.locks, string(key), mode)
	}
	t.locks.Show(string(key))
	_, wrote := t.touched.Get(key)
	if wrote && mode == lock.TableShare {
		mode = lock.ShareRowExclusive // what the two exclude together
	}
	if err == nil && got && t.cluster != nil {
		got, err = t.cluster.LockTable(ctx, table.OID, mode, wait == Block)
	}
	if err == nil && !got {
		return sqlerr.New("55P03", "could not obtain lock on relation \"%s\"", table.Name)
	}
	if err != nil || t.cluster == nil || !mode.Excludes(lock.RowExclusive) {
		return err
	}
	return t.shutOutWriters(ctx, key)
}

// shutOutWriters commits a lock of the key that all writers of a table share. If the transaction
// is one of them, and no earlier lock has shut it out, it goes on from there.
func (t *Txn) shutOutWriters(ctx context.Context, key txlog.Key) error {
	use, wrote := t.touched.Get(key)
	if wrote {
		if err := t.cluster.Certify(ctx, txlog.KeyRef{Key: key, Mode: use.Mode, Base: use.Base}); err != nil {
			if e := (*sqlerr.Error)(nil); errors.As(err, &e) && e.Code == "40001" {
				return t.errSerialize(key, 0) // it can name the table
			}
			return err
		}
	}
	err := t.cluster.Certify(ctx, txlog.KeyRef{Key: key, Mode: txlog.ModeLocked})
	if err == nil && wrote {
		t.touched.Set(key, keyUse{Mode: use.Mode, Base: t.store.Applied()})
	}
	return err
}

// SetPID names the transaction's session in Claims, before it takes a lock.
func (t *Txn) SetPID(pid uint32) { t.locks.PID = pid }

// Claims lists the locks of tables and the waits of all transactions of the node.
func (t *Txn) Claims() []lock.Claim {
	return t.store.locks.Claims(func(key string) lock.Target {
		if table, database, _, _ := index.Split(txlog.Key(key)); txlog.Key(key) == index.TableKey(database, table) {
			return lock.Target{Database: database, Table: table}
		}
		return lock.Target{}
	})
}
