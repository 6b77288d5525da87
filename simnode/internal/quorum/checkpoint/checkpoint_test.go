package checkpoint

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/quorum/message"
)

type log []message.Record

func (l log) at(lsn txlog.LSN) message.Record { return l[lsn-1] }

func (l log) fold(c *Checkpoint) *Checkpoint { return c.Fold(txlog.LSN(len(l)), l.at) }

func commit(writes ...txlog.Write) message.Record {
	return message.Record{Kind: message.RecordCommit, Writes: writes}
}

// model is a random log and, in a map, the rows that it leaves.
type model struct {
	*rand.Rand
	log    log
	rows   map[string]Row
	tables [3]uint32
	open   map[txlog.TxID][]txlog.Write
}

func (m *model) writes(n int) (list []txlog.Write) {
	table, key, deletes := m.tables[m.IntN(3)], m.IntN(3000), m.IntN(2) == 0
	for range n {
		key += 1 + m.IntN(2)
		w := txlog.Write{Table: table, Key: txlog.Key(fmt.Sprintf("%05d", key))}
		if !deletes || m.IntN(2) == 0 {
			w.Row = bytes.Repeat([]byte{byte(len(m.log))}, []int{0, 5, 50, 50, 50, 200, 200, 5000}[m.IntN(8)])
		}
		list = append(list, w)
	}
	return list
}

func (m *model) commit(r message.Record) {
	m.log = append(m.log, r)
	for _, w := range append(m.open[r.TxID], r.Writes...) {
		name := fmt.Sprint(w.Table, w.Key)
		if m.rows[name] = (Row{w, txlog.LSN(len(m.log))}); w.Row == nil {
			delete(m.rows, name)
		}
	}
	delete(m.open, r.TxID)
}

func (m *model) step() {
	txid := txlog.TxID{Origin: 1, Seq: uint64(m.IntN(2))}
	switch n := m.IntN(40); {
	case n == 0 && len(m.open) == 0:
		i := m.IntN(3)
		m.commit(commit(txlog.End(m.tables[i])))
		maps.DeleteFunc(m.rows, func(_ string, r Row) bool { return r.Table == m.tables[i] })
		m.tables[i] += 3
	case n < 5 && m.open[txid] == nil:
		m.open[txid] = m.writes(40)
		for part := range slices.Chunk(m.open[txid], 20) {
			m.log = append(m.log, message.Record{Kind: message.RecordPart, Of: txid, Packed: message.Pack(part)})
		}
	case n < 12:
		m.commit(message.Record{Kind: message.RecordCommit, TxID: txid})
	case n < 14:
		m.log = append(m.log, message.Record{Kind: message.RecordTombstone, TxID: txid})
		delete(m.open, txid)
	default:
		m.commit(commit(m.writes(1 + m.IntN(8))...))
	}
}

func TestFoldLeavesTheRowsOfTheLog(t *testing.T) {
	for seed := range uint64(6) {
		t.Run(fmt.Sprint("seed", seed), func(t *testing.T) {
			m := model{Rand: rand.New(rand.NewPCG(seed, 0)), rows: map[string]Row{}, tables: [3]uint32{10, 11, 12}, open: map[txlog.TxID][]txlog.Write{}}
			var c *Checkpoint
			for round := range 30 {
				for range 1 + m.IntN(40) {
					m.step()
				}
				before, rowsBefore := c, slices.Collect(c.Rows())
				if c = m.log.fold(c); round%3 == 0 {
					var err error
					c, err = Decode(c.Encode())
					require.NoError(t, err)
				}
				want := slices.SortedFunc(maps.Values(m.rows), func(a, b Row) int { return cmp.Or(cmp.Compare(a.Table, b.Table), cmp.Compare(a.Key, b.Key)) })
				require.Equal(t, want, slices.Collect(c.Rows()), "go test -run '%s'", t.Name())
				require.Len(t, c.Records(), 2*len(m.open))
				require.Equal(t, rowsBefore, slices.Collect(before.Rows()), "a checkpoint never changes")
			}
		})
	}
}

func TestFoldKeepsTheLastRecordOfEachSubject(t *testing.T) {
	l := log{
		{Kind: message.RecordFence, Node: 1, Inc: 1},
		{Kind: message.RecordFence, Node: 2, Inc: 1},
		{Kind: message.RecordSequence, Sequence: 7, First: 1, Count: 8},
		{Kind: message.RecordSequence, Sequence: 8, First: 1, Count: 8},
		{Kind: message.RecordFence, Node: 1, Inc: 2},
		{Kind: message.RecordSequence, Sequence: 7, First: 9, Count: 16},
	}
	c, err := Decode(l.fold(nil).Encode())
	require.NoError(t, err)
	require.Equal(t, []Logged{{2, l[1]}, {4, l[3]}, {5, l[4]}, {6, l[5]}}, c.Records())
}

func TestFoldKeepsTheNewestNotifications(t *testing.T) {
	var l log
	for range 300 {
		l = append(l, commit(txlog.Write{Table: txlog.Notice, Key: "channel", Row: make([]byte, 7000)}))
	}
	c, err := Decode(l.fold(nil).Encode())
	require.NoError(t, err)
	list, complete := c.Notices(290)
	require.True(t, complete)
	require.Len(t, list, 10)
	list, complete = c.Notices(100)
	require.False(t, complete)
	require.Less(t, len(list), 150)
	require.Empty(t, c.Pages())
}

func TestFoldCopiesOnlyThePagesThatChange(t *testing.T) {
	var writes []txlog.Write
	for i := range 5000 {
		writes = append(writes, txlog.Write{Table: 9, Key: txlog.Key(fmt.Sprintf("%05d", i)), Row: make([]byte, 50)})
	}
	l := log{commit(writes...)}
	before := l.fold(nil)
	after := append(l, commit(writes[2500])).fold(before)
	fresh := slices.DeleteFunc(slices.Clone(after.Pages()), func(p *Page) bool { return slices.Contains(before.Pages(), p) })
	require.Greater(t, len(before.Pages()), 50)
	require.LessOrEqual(t, len(fresh), 2)
}

func TestShelfFoldsOnce(t *testing.T) {
	var shelf Shelf
	l := log{commit(txlog.Write{Table: 9, Key: "k", Row: []byte{1}})}
	first := shelf.Fold(nil, 1, l.at)
	require.Same(t, first, shelf.Fold(nil, 1, nil))
}

func TestDecodeRefusesBrokenPieces(t *testing.T) {
	good := log{{Kind: message.RecordFence, Node: 1, Inc: 1}, commit(txlog.Write{Table: 9, Key: "k", Row: []byte{1}})}.fold(nil).Encode()
	for i := range good {
		_, err := Decode(good[:i])
		require.Equal(t, i == 2, err == nil, "the first %d pieces", i) // two are a checkpoint without pages
		broken := slices.Clone(good)
		broken[i] = good[i][:len(good[i])-1]
		_, err = Decode(broken)
		require.Error(t, err, "piece %d", i)
	}
}

// BenchmarkFold folds segments of 512 updates of random rows among 100,000.
func BenchmarkFold(b *testing.B) {
	writes := make([]txlog.Write, 100_000)
	for i := range writes {
		writes[i] = txlog.Write{Table: 9, Key: txlog.Key(fmt.Sprintf("%013d", i)), Row: make([]byte, 90)}
	}
	c, random := log{commit(writes...)}.fold(nil), rand.New(rand.NewPCG(1, 1))
	b.ReportAllocs()
	for b.Loop() {
		c = c.Fold(c.LSN()+512, func(txlog.LSN) message.Record { return commit(writes[random.IntN(len(writes))]) })
	}
}
