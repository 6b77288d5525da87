package prepared

import (
	"encoding/binary"
	"hash/maphash"

	"github.com/jackc/pgx/v5/pgconn"
)

// acceptedTexts is the least-recently-used list of the texts that a connection's server has described, but
// of which the connection keeps no statement. They have their own list so that they displace no statement.
// The zero value keeps nothing.
type acceptedTexts struct {
	// byKey has an empty entry for each text, under its key.
	byKey *Cache
	// seeds give a hash of 128 bits. An ORM's texts are long and all new, so SHA-256 would be a large part of their cost.
	seeds [2]maphash.Seed
}

// maxKeyBytes is the length above which a text is remembered by its hash. With the default capacity, the
// keys then take at most 128 KiB.
const maxKeyBytes = 256

func newAcceptedTexts(capacity int) acceptedTexts {
	return acceptedTexts{byKey: newList(capacity), seeds: [...]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()}}
}

func (a acceptedTexts) key(sql string) string {
	if len(sql) <= maxKeyBytes {
		return sql
	}
	hash := []byte{0} // no text has this byte
	for _, seed := range a.seeds {
		hash = binary.BigEndian.AppendUint64(hash, maphash.String(seed, sql))
	}
	return string(hash)
}

func (a acceptedTexts) get(sql string) *Entry {
	if a.byKey == nil {
		return nil
	}
	return a.byKey.Get(a.key(sql))
}

func (a acceptedTexts) add(sql string) {
	if a.byKey != nil {
		key := a.key(sql)
		a.byKey.Put(key, &Entry{Desc: &pgconn.StatementDescription{SQL: key}})
	}
}

func (a acceptedTexts) drop(sql string) {
	if a.byKey != nil && len(a.byKey.entries) > 0 {
		a.byKey.Drop(a.key(sql))
	}
}

func (a acceptedTexts) clear() {
	if a.byKey != nil {
		a.byKey.Clear()
	}
}
