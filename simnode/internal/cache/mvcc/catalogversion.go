package mvcc

import (
	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
)

// CatalogVersion names a committed state of a database's descriptors. Transactions with equal
// versions see the same descriptors, unless the version is zero.
type CatalogVersion struct {
	store    *Store
	database uint32
	lsn      txlog.LSN
}

// CatalogVersion returns the version of what Relations lists, in constant time. It is zero once the
// transaction has written a descriptor.
func (t *Txn) CatalogVersion() CatalogVersion {
	if t.writes.table(catalog.RelationsOID) != nil {
		return CatalogVersion{}
	}
	return CatalogVersion{t.store, t.Visibility.database, min(t.Snapshot(), txlog.LSN(t.store.catalogChanged.Load()))}
}
