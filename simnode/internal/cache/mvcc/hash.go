package mvcc

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"hash"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
)

// Hash gives a digest of every live row, the system table's included, at the LSN
// that Applied had when it began. Stores that applied the same log up to the same
// LSN have the same hash.
func (s *Store) Hash() [32]byte {
	sum, _ := s.HashAt()
	return sum
}

// HashAt is Hash with the LSN that it speaks of.
func (s *Store) HashAt() ([32]byte, txlog.LSN) {
	tx := s.Begin(RepeatableRead, true)
	defer tx.Finish()
	h := sha256.New()
	tables := s.tables.all()
	slices.SortFunc(tables, func(a, b *tableData) int { return cmp.Compare(a.table().Place(), b.table().Place()) })
	for _, td := range tables {
		table := td.table()
		if descriptor := td.descriptor.Load(); descriptor != nil {
			v := descriptor.at(tx.Snapshot())
			if v == nil || v.rel.Table.Place() != table.Place() {
				continue
			}
			table = v.rel.Table
		}
		tx.Peek(table, Search{}, func(row Found) bool {
			writeChunk(h, []byte(row.Key))
			writeChunk(h, appendRow(nil, table, row.Row, row.Ordinal()))
			return true
		})
	}
	return [32]byte(h.Sum(nil)), tx.Snapshot()
}

// writeChunk writes the length too, so that neighbours cannot run together.
func writeChunk(h hash.Hash, b []byte) {
	var size [4]byte
	binary.BigEndian.PutUint32(size[:], uint32(len(b)))
	h.Write(size[:])
	h.Write(b)
}
