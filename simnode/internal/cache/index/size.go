package index

import (
	"errors"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/value/citext"
	"github.com/anywriter/anywriter/simnode/internal/value/hstore"
	"github.com/anywriter/anywriter/simnode/internal/value/jsonb"
	"github.com/anywriter/anywriter/simnode/internal/value/trigram"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// The sizes of PostgreSQL with pages of 8 kB. See "Database Physical Storage" in its manual.
const (
	maxEntryBytes    = 8191 // of any index
	entryHeaderBytes = 8
	entryAlignment   = 8

	maxShortValueBytes    = 126 // such a value has a header of one byte
	valueHeaderBytes      = 4
	compressedHeaderBytes = 8

	trigramsHeaderBytes = 5
	trigramBytes        = 3
)

// MaxBTreeEntryBytes is the most that an entry of a B-tree may have, after compression.
const MaxBTreeEntryBytes = 2704

// entryLimits has the most that an entry may have, by the index's method.
var entryLimits = map[string]int{"": MaxBTreeEntryBytes, "btree": MaxBTreeEntryBytes, "gin": 2712, "gist": 8152}

// CheckSize returns 54000 if PostgreSQL certainly refuses a row's entry in an index as too large. Any
// other error is that of the index's expressions. The table must be computed (catalog.Table).
//
// Only the methods of entryLimits are checked. A non-unique index with an expression or a predicate isn't checked if
// some partitions lack it.
func CheckSize(table *catalog.Table, ix *catalog.Index, row types.Row) error {
	err := checkSize(table, ix, row)
	// The simulator stores no keys for GIN and GiST, so their expressions may use a feature that it lacks.
	if e, ok := errors.AsType[*sqlerr.Error](err); ok && e.Missing != "" && (ix.Method == "gin" || ix.Method == "gist") {
		return nil
	}
	return err
}

func checkSize(table *catalog.Table, ix *catalog.Index, row types.Row) error {
	limit := entryLimits[ix.Method]
	if limit == 0 || !mayBeLarge(ix, row) {
		return nil
	}
	if ix.Where != "" {
		if kept, err := table.Computed().Holds(ix, row); err != nil || !kept {
			return err
		}
	}
	values, err := Values(table, ix, row)
	if err != nil {
		return err
	}
	for _, c := range ix.Include {
		values = append(values, row[c])
	}
	if !slices.ContainsFunc(values, isLong) {
		return nil
	}
	e := entry{values, Columns(table, ix)}
	for _, c := range ix.Include {
		e.types = append(e.types, table.Columns[c].Type)
	}
	for _, e := range e.storedIn(ix) {
		leastSize := func(d types.Datum) int { return leastSize(d, limit) }
		if e.size(plainSize) > limit && e.size(leastSize) > limit {
			return errTooLarge(table, ix, e.size(leastDefaultSize))
		}
	}
	return nil
}

// storedIn returns the entries that an index makes of a row's values, as far as they can be large. GIN has one for each
// element of an array, and for each key and value of an hstore. GiST stores a string whole or as its trigrams, and
// other keys in a short form.
func (e entry) storedIn(ix *catalog.Index) (stored []entry) {
	isWholeString := func(i int) bool {
		_, isString := asString(e.values[i])
		return isString && !(i < len(ix.Classes) && strings.HasSuffix(ix.Classes[i], "_trgm_ops"))
	}
	switch ix.Method {
	case "gin":
		for i, d := range e.values {
			for _, key := range ginKeys(d, isWholeString(i)) {
				if isLong(key) {
					stored = append(stored, entry{[]types.Datum{key}, []types.OID{types.Text}})
				}
			}
		}
		return stored
	case "gist":
		for i := range ix.Columns {
			switch s, isString := asString(e.values[i]); {
			case !isString:
				e.values[i] = nil
			case !isWholeString(i):
				e.values[i] = plainKey(trigramsHeaderBytes + trigramBytes*len(trigram.Set(s)))
			}
		}
	}
	return []entry{e}
}

// ginKeys returns the keys that GIN stores whole for a value. It hashes the long ones of a jsonb.
func ginKeys(d types.Datum, isWholeString bool) (keys []types.Datum) {
	switch d := d.(type) {
	case *types.Array:
		return d.Items
	case *hstore.Map:
		for _, pair := range d.Pairs {
			value, _ := pair.Value.(string)
			keys = append(keys, "K"+pair.Key, "V"+value)
		}
	}
	if isWholeString {
		return []types.Datum{d}
	}
	return keys
}

func errTooLarge(table *catalog.Table, ix *catalog.Index, sizeBytes int) error {
	if sizeBytes > maxEntryBytes {
		return sqlerr.New("54000", "index row requires %d bytes, maximum size is %d", sizeBytes, maxEntryBytes)
	}
	if limit := entryLimits[ix.Method]; limit != MaxBTreeEntryBytes {
		return sqlerr.New("54000", "index row size %d exceeds maximum %d for index \"%s\"", sizeBytes, limit, ix.Name)
	}
	err := sqlerr.New("54000", "index row size %d exceeds btree version 4 maximum %d for index \"%s\"", sizeBytes, MaxBTreeEntryBytes, ix.Name).
		WithHint("Index a hash of the value, such as md5(value), or limit its length.")
	err.Schema, err.Table, err.Constraint = table.Schema, table.Name, ix.Name
	return err
}

// mayBeLarge spares the usual entry all allocations.
func mayBeLarge(ix *catalog.Index, row types.Row) bool {
	long := func(c int) bool { return c < 0 || isLong(row[c]) }
	return slices.ContainsFunc(ix.Columns, long) || slices.ContainsFunc(ix.Include, long)
}

// isLong is false for a value that fits even if all 32 columns of an index have its like.
func isLong(d types.Datum) bool {
	const harmlessBytes = 80
	switch d := d.(type) {
	case string:
		return len(d) > harmlessBytes
	case citext.Text:
		return len(d) > harmlessBytes
	case []byte:
		return len(d) > harmlessBytes
	case *types.Array, *jsonb.Value, *hstore.Map:
		return true
	}
	return false
}

// entry has the keys and the included columns of a row in an index.
type entry struct {
	values []types.Datum
	types  []types.OID
}

// plainKey is a key that PostgreSQL never compresses, by its size in bytes.
type plainKey int

// size adds up the entry without the padding between its values. sizeOf measures a value of variable length.
func (e entry) size(sizeOf func(types.Datum) int) int {
	total := entryHeaderBytes
	for i, d := range e.values {
		plain, isPlain := d.(plainKey)
		switch info, _ := types.Lookup(e.types[i]); {
		case d == nil:
		case isPlain:
			total += int(plain)
		case info.Length > 0 && e.types[i] != types.Name: // an index stores a name without its padding
			total += int(info.Length)
		default:
			total += sizeOf(d)
		}
	}
	return (total + entryAlignment - 1) / entryAlignment * entryAlignment
}

// plainSize returns the uncompressed size of a value's strings, with one header.
func plainSize(d types.Datum) (sizeBytes int) {
	for _, s := range appendStrings(nil, d) {
		sizeBytes += len(s)
	}
	switch {
	case sizeBytes > maxShortValueBytes:
		return valueHeaderBytes + sizeBytes
	case sizeBytes > 1:
		return 1 + sizeBytes
	default:
		return sizeBytes // a domain over "char" has no header
	}
}

// leastDefaultSize is leastSize on a server that uses pglz, as it does by default.
func leastDefaultSize(d types.Datum) int {
	s, ok := asString(d)
	if !ok {
		return leastSizeContaining(appendStrings(nil, d), maxEntryBytes)
	}
	// PostgreSQL keeps the result of pglz only if it saves a quarter.
	if size, ok := pglz.leastSize([]byte(s), min(len(s)-len(s)/4, maxEntryBytes)); ok {
		return min(plainSize(d), compressedHeaderBytes+size)
	}
	return plainSize(d)
}

// leastSize returns a lower bound of a value's size, or any size above limitBytes if the value
// can't fit. It allows for both methods, since the catalog doesn't record a column's.
func leastSize(d types.Datum, limitBytes int) int {
	least := leastDefaultSize(d)
	if s, ok := asString(d); ok {
		if size, ok := lz4.leastSize([]byte(s), limitBytes); ok {
			return min(least, compressedHeaderBytes+size)
		}
	}
	return least
}

// asString returns the bytes of a text or a bytea.
func asString(d types.Datum) (s string, ok bool) {
	switch d := d.(type) {
	case string:
		return d, true
	case citext.Text:
		return string(d), true
	case []byte:
		return string(d), true
	}
	return "", false
}

// appendStrings appends the strings that PostgreSQL's form of a value is known to contain.
func appendStrings(parts []string, d types.Datum) []string {
	if s, ok := asString(d); ok {
		return append(parts, s)
	}
	switch d := d.(type) {
	case *types.Array:
		for _, item := range d.Items {
			parts = appendStrings(parts, item)
		}
	case *jsonb.Value:
		parts = append(append(parts, d.Str), d.Keys...)
		for _, item := range d.Items {
			parts = appendStrings(parts, item)
		}
	}
	return parts
}
