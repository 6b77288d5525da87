package commitfence

import "github.com/anywriter/anywriter/cluster/internal/commitfence/xid"

// Plan says how the commit of one attempt is fenced. The zero value means that it isn't.
type Plan struct {
	// IDs is set if the transaction is fenced by its ID, which is kept in Receipt.
	IDs     *xid.Server
	Receipt *xid.Receipt
	// Rows is set if work without a known ID gets a row in the fence table.
	Rows bool
	// Access says whether the transaction would accept that row.
	Access Access
	// Limited is set if the engine may also refuse the row because of the transaction's Content.
	Limited bool
}

// Access is what the client knows of a transaction's access mode.
type Access uint8

const (
	// ReadWrite is a transaction that accepts the fence's row.
	ReadWrite Access = iota
	// MaybeReadOnly is a transaction whose mode only the server knows.
	MaybeReadOnly
	// ReadOnly is a transaction that would refuse the row.
	ReadOnly
)
