package prepared

import (
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/internal/stmtclass"
)

// acceptedTexts is the least-recently-used list of the texts that a connection's server has described, but
// of which the connection keeps no statement. They have their own list so that they displace no statement.
// The zero value keeps nothing.
type acceptedTexts struct {
	// byKey has an entry with only an Info for each text, under its acceptedKey.
	byKey *Cache
}

// maxKeyBytes is the length above which a text is remembered by its hash. With the default capacity, the
// keys then take at most 128 KiB.
const maxKeyBytes = 256

func acceptedKey(sql string) string {
	if len(sql) <= maxKeyBytes {
		return sql
	}
	return Name(sql)
}

func (a acceptedTexts) get(sql string) *Entry {
	if a.byKey == nil {
		return nil
	}
	return a.byKey.Get(acceptedKey(sql))
}

func (a acceptedTexts) add(sql string, info stmtclass.Info) {
	if a.byKey != nil {
		key := acceptedKey(sql)
		a.byKey.Put(key, &Entry{Desc: &pgconn.StatementDescription{SQL: key}, Info: info})
	}
}

func (a acceptedTexts) drop(sql string) {
	if a.byKey != nil && len(a.byKey.entries) > 0 {
		a.byKey.Drop(acceptedKey(sql))
	}
}

func (a acceptedTexts) clear() {
	if a.byKey != nil {
		a.byKey.Clear()
	}
}
