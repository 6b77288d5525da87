package txlog

import "encoding/binary"

// These stand in Write.Table for writes that are no rows. No table has such an OID, so they
// come last in a transaction.
const (
	// Notice is a notification.
	Notice = ^uint32(0) - iota
	// EndedStorage says that the rows of a table go: the table was dropped or written anew.
	EndedStorage
	// Buried has the keys of deleted rows that every cluster begins with. No record has written
	// those rows, so a checkpoint can't tell their end by their absence.
	Buried
)

// End returns the write that ends a storage.
func End(storage uint32) Write {
	return Write{Table: EndedStorage, Key: Key(binary.BigEndian.AppendUint32(nil, storage))}
}

// Ended returns the storage that a write of End names, or 0 for a malformed write.
func Ended(w Write) uint32 {
	if len(w.Key) != 4 {
		return 0
	}
	return binary.BigEndian.Uint32([]byte(w.Key))
}
