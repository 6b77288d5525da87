package mvcc

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/cache/index"
	"github.com/anywriter/anywriter/simnode/internal/quorum/checkpoint"
	"github.com/anywriter/anywriter/simnode/internal/quorum/message"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// history is a random log and the store that has applied all of it.
type history struct {
	*fixture
	random *rand.Rand
	log    []message.Record
	plain  *catalog.Table // has no secondary index; it is dropped and made anew
	open   txlog.TxID     // has parts in the log
}

func applyRecord(s *Store, r message.Record) error {
	switch lsn := s.Applied() + 1; r.Kind {
	case message.RecordPart:
		return s.ApplyPart(lsn, r.Of, r.Packed)
	case message.RecordTombstone:
		return s.ApplyAbort(lsn, r.TxID)
	default:
		return s.ApplyCommit(lsn, r.TxID, r.Writes)
	}
}

func (h *history) add(r message.Record) {
	h.log = append(h.log, r)
	require.NoError(h, applyRecord(h.store, r))
}

func (h *history) define(change func(*Txn) error) {
	tx := h.begin(ReadCommitted)
	defer tx.Finish()
	require.NoError(h, change(tx))
	_, writes := tx.Proposal()
	h.add(message.Record{Kind: message.RecordCommit, Writes: writes})
}

// renew drops the plain table, if there is one, and creates another.
func (h *history) renew() {
	if h.plain != nil {
		h.define(func(tx *Txn) error { return tx.DropRelation(h.Context(), h.plain.OID) })
	}
	h.plain = testTable()
	h.plain.OID, h.plain.Name, h.plain.Indexes = uint32(20000+2*len(h.log)), "plain", h.plain.Indexes[:1]
	h.plain.Indexes[0].OID, h.plain.Indexes[0].Name = h.plain.OID+1, "plain_pkey"
	h.define(func(tx *Txn) error { return tx.CreateTable(h.Context(), h.plain) })
}

// writes changes some of 40 rows from first on.
func (h *history) writes(first, n int) (list []txlog.Write) {
	table := []*catalog.Table{h.table, h.plain}[h.random.IntN(2)]
	for _, i := range slices.Sorted(slices.Values(h.random.Perm(40)[:n])) {
		row := types.Row{int32(first + i), nil, fmt.Sprint(len(h.log))}
		w := txlog.Write{Table: table.OID, Row: appendRow(nil, table, row, 0)}
		if w.Key, _ = index.RowKey(table, row); h.random.IntN(6) == 0 {
			w.Row = nil
		}
		list = append(list, w)
	}
	return list
}

func (h *history) step() {
	switch n := h.random.IntN(20); {
	case n < 3 && h.open.IsZero():
		h.open = txlog.TxID{Origin: 1, Seq: uint64(len(h.log))}
		for part := range slices.Chunk(h.writes(100, 8), 4) {
			h.add(message.Record{Kind: message.RecordPart, Of: h.open, Packed: message.Pack(part)})
		}
	case n < 3:
		h.add(message.Record{Kind: []message.RecordKind{message.RecordCommit, message.RecordTombstone}[n%2], TxID: h.open})
		h.open = txlog.TxID{}
	case n == 3 && h.open.IsZero():
		h.renew()
	default:
		h.add(message.Record{Kind: message.RecordCommit, Writes: h.writes(0, 3)})
	}
}

// dump lists the rows that a transaction sees by each index, with the LSNs of their writes.
func dump(tx *Txn) (lines []string) {
	for _, rel := range tx.Relations() {
		lines = append(lines, rel.Name)
		if rel.HasRows() {
			lines = append(lines, fmt.Sprint(tx.count(rel.Table), tx.sortedRows(rel.Table)))
		}
		for i := 0; rel.HasRows() && i < len(rel.Table.Indexes); i++ {
			for key, row := range tx.ScanIndex(rel.Table, &rel.Table.Indexes[i], index.Prefix(nil)) {
				lines = append(lines, fmt.Sprint(i, row, tx.WrittenAt(key, row)))
			}
		}
	}
	return lines
}

func current(s *Store) []string {
	tx := s.Begin(RepeatableRead, true)
	defer tx.Finish()
	return dump(tx)
}

// A store that mixes records and checkpoints at random has what one has that applies every record.
func TestLoadEqualsApply(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	for seed := range uint64(10) {
		t.Run(fmt.Sprint("seed", seed), func(t *testing.T) {
			h := &history{fixture: &fixture{T: t, store: NewStore(), table: testTable()}, random: rand.New(rand.NewPCG(seed, 0))}
			h.define(func(tx *Txn) error { return tx.CreateTable(t.Context(), h.table) })
			h.renew()
			h.define(func(tx *Txn) error { return tx.DropDatabase(t.Context(), initialDatabase(t, "template1")) })
			var c *checkpoint.Checkpoint
			follower := NewStore()
			for range 30 {
				for range 1 + h.random.IntN(20) {
					h.step()
				}
				c = c.Fold(txlog.LSN(len(h.log)), func(lsn txlog.LSN) message.Record { return h.log[lsn-1] })
				if h.random.IntN(6) == 0 {
					follower = NewStore()
				}
				old := follower.Begin(RepeatableRead, true)
				before := dump(old)
				if h.random.IntN(3) > 0 {
					require.NoError(t, follower.Load(c))
				}
				for _, r := range h.log[follower.Applied():] {
					require.NoError(t, applyRecord(follower, r))
				}
				require.Equal(t, before, dump(old), "an open snapshot; go test -run '%s'", t.Name())
				old.Finish()
				require.Equal(t, current(h.store), current(follower), "go test -run '%s'", t.Name())
				require.Equal(t, h.store.Hash(), follower.Hash())
				follower.Collect()
				require.Len(t, follower.tables.all(), 3)
				require.False(t, slices.ContainsFunc(c.Pages(), func(p *checkpoint.Page) bool {
					return p.Table < txlog.Buried && follower.table(p.Table) == nil
				}), "the checkpoint has rows of a dropped table")
			}
		})
	}
}

func initialDatabase(t *testing.T, name string) uint32 {
	i := slices.IndexFunc(catalog.Initial(), func(r *catalog.Relation) bool { return strings.HasSuffix(r.Name, name) })
	require.NotEqual(t, -1, i)
	return catalog.Initial()[i].OID
}

func TestPartsEndByBytes(t *testing.T) {
	for _, c := range []struct{ rows, size, parts int }{{4, 100 << 10, 0}, {22, 100 << 10, 4}, {1, partBytes + 1, 1}, {3, partBytes + 1, 3}} {
		f := newFixture(t)
		tx, parts := f.begin(ReadCommitted), 0
		for id := range c.rows {
			require.NoError(t, f.insert(tx, int32(id), nil, strings.Repeat("x", c.size)))
		}
		_, rest, err := tx.ProposalInParts(t.Context(), 2000, 500, func(_ []txlog.KeyRef, writes []txlog.Write) error {
			require.True(t, len(writes) == 1 || len(message.Pack(writes)) <= partBytes)
			parts++
			return nil
		})
		require.NoError(t, err)
		require.Equal(t, c.parts, parts, "%+v", c)
		require.LessOrEqual(t, len(message.Pack(rest)), partBytes)
	}
}
