package certify_test

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/quorum/certify"
	"github.com/anywriter/anywriter/simnode/internal/quorum/message"
	"github.com/anywriter/anywriter/simnode/internal/quorum/mutant"
)

// tx reads the script's short form of a transaction, "node.seq".
func tx(s string) txlog.TxID {
	node, seq, _ := strings.Cut(s, ".")
	n, _ := strconv.Atoi(node)
	q, _ := strconv.Atoi(seq)
	return txlog.TxID{Origin: txlog.NodeID(n), Inc: 1, Seq: uint64(q)}
}

func short(id txlog.TxID) string {
	if id.IsZero() {
		return "-"
	}
	return fmt.Sprintf("%d.%d", id.Origin, id.Seq)
}

// keys reads lines such as "W a@5": mode, key, base.
func keys(t *testing.T, lines string) []txlog.KeyRef {
	var refs []txlog.KeyRef
	for line := range strings.Lines(lines) {
		mode, rest, _ := strings.Cut(strings.TrimSpace(line), " ")
		key, base, _ := strings.Cut(rest, "@")
		n, _ := strconv.Atoi(base)
		ref := txlog.KeyRef{Key: txlog.Key(key), Base: txlog.LSN(n)}
		for m := txlog.ModeWritten; m <= txlog.ModePredicate; m++ {
			if m.String() == mode {
				ref.Mode = m
			}
		}
		require.NotZero(t, ref.Mode, "mode in %q", line)
		refs = append(refs, ref)
	}
	return refs
}

func verdict(v certify.Verdict) string {
	switch {
	case v.Accept:
		return "accept\n"
	case v.Reason == message.RejectTooOld:
		return fmt.Sprintf("reject: %s is too old, the index begins at %d\n", v.Key, v.WinnerLSN)
	case v.Reason == message.RejectCommitted:
		return fmt.Sprintf("reject: %s was committed by %s at %d\n", v.Key, short(v.Winner), v.WinnerLSN)
	default:
		return fmt.Sprintf("reject: %s is reserved by %s\n", v.Key, short(v.Winner))
	}
}

// The scripts' commands: propose tx=, part of=, commit lsn= tx=, record lsn= kind=, abort
// tx=, decided tx= lsn= | tombstone, orphans at=.
func TestScripts(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		c := certify.New(certify.Config{})
		var now time.Duration
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			return step(t, &c, &now, d)
		})
	})
}

func step(t *testing.T, c **certify.Certifier, now *time.Duration, d *datadriven.TestData) string {
	var id string
	d.MaybeScanArgs(t, "tx", &id)
	var lsn uint64
	d.MaybeScanArgs(t, "lsn", &lsn)
	switch d.Cmd {
	case "new":
		var horizon uint64
		d.ScanArgs(t, "horizon", &horizon)
		*c = certify.New(certify.Config{Horizon: horizon})
		return ""
	case "propose":
		return verdict((*c).Propose(message.Propose{TxID: tx(id), Keys: keys(t, d.Input)}, *now))
	case "commit":
		(*c).Apply(txlog.LSN(lsn), &message.Record{Kind: message.RecordCommit, TxID: tx(id), Keys: keys(t, d.Input)})
	case "part":
		var of string
		d.ScanArgs(t, "of", &of)
		(*c).Part(&message.Record{Kind: message.RecordPart, Of: tx(of), Keys: keys(t, d.Input)}, *now)
	case "tombstone":
		(*c).Apply(txlog.LSN(lsn), &message.Record{Kind: message.RecordTombstone, TxID: tx(id)})
	case "fence":
		(*c).Apply(txlog.LSN(lsn), &message.Record{Kind: message.RecordFence, Node: 1, Inc: 2})
	case "abort":
		(*c).Abort(tx(id))
	case "decided":
		kind := message.RecordCommit
		if d.HasArg("tombstone") {
			kind = message.RecordTombstone
		}
		(*c).Decided(message.Decided{TxID: tx(id), LSN: txlog.LSN(lsn), Kind: kind})
	case "orphans":
		var at int
		d.ScanArgs(t, "at", &at)
		*now = time.Duration(at) * time.Millisecond
		var list []string
		for _, o := range (*c).Orphans(*now) {
			list = append(list, short(o))
		}
		return "ask the storage about: " + strings.Join(list, " ") + "\n"
	default:
		d.Fatalf(t, "unknown command %q", d.Cmd)
	}
	return fmt.Sprintf("reservations %d, keys indexed %d, floor %d\n", (*c).Reservations(), (*c).Indexed(), (*c).Floor())
}

// Rule 5's table, row against column.
func TestModesOfReservations(t *testing.T) {
	modes := []txlog.Mode{txlog.ModeWritten, txlog.ModeLocked, txlog.ModeShared, txlog.ModePredicate}
	conflicts := map[txlog.Mode]string{
		txlog.ModeWritten:   "W L KS PR",
		txlog.ModeLocked:    "W L KS PR",
		txlog.ModeShared:    "W L PR",
		txlog.ModePredicate: "W L KS",
	}
	for _, held := range modes {
		for _, asked := range modes {
			c := certify.New(certify.Config{})
			first := message.Propose{TxID: tx("1.1"), Keys: []txlog.KeyRef{{Key: "k", Mode: held}}}
			require.True(t, c.Propose(first, 0).Accept)
			v := c.Propose(message.Propose{TxID: tx("2.1"), Keys: []txlog.KeyRef{{Key: "k", Mode: asked}}}, 0)
			refused := strings.Contains(" "+conflicts[held]+" ", " "+asked.String()+" ")
			require.Equal(t, !refused, v.Accept, "%v held, %v asked", held, asked)
		}
	}
}

// Rule 9's table: what a committed mode refuses to an older base.
func TestModesOfIndex(t *testing.T) {
	refused := map[string]bool{
		"W-W": true, "W-L": true, "W-KS": true, "W-PR": true,
		"L-W": true, "L-L": true, "L-KS": true, "L-PR": true,
		"KS-W": true, "KS-L": true, "KS-PR": true,
	}
	for committed := txlog.ModeWritten; committed <= txlog.ModePredicate; committed++ {
		for asked := txlog.ModeWritten; asked <= txlog.ModePredicate; asked++ {
			c := certify.New(certify.Config{})
			c.Apply(5, &message.Record{
				Kind: message.RecordCommit, TxID: tx("1.1"),
				Keys: []txlog.KeyRef{{Key: "k", Mode: committed}},
			})
			ask := func(seq uint64, base txlog.LSN) certify.Verdict {
				id := txlog.TxID{Origin: 2, Inc: 1, Seq: seq}
				v := c.Propose(message.Propose{TxID: id, Keys: []txlog.KeyRef{{Key: "k", Mode: asked, Base: base}}}, 0)
				c.Abort(id)
				return v
			}
			name := committed.String() + "-" + asked.String()
			require.Equal(t, !refused[name], ask(1, 4).Accept, name)
			require.True(t, ask(2, 5).Accept, "%s with a base that saw it", name)
		}
	}
}

// Each mutant of the certifier changes a verdict that its rule decides.
func TestMutantsShow(t *testing.T) {
	w := func(base txlog.LSN) []txlog.KeyRef {
		return []txlog.KeyRef{{Key: "k", Mode: txlog.ModeWritten, Base: base}}
	}
	mode := func(m txlog.Mode) []txlog.KeyRef { return []txlog.KeyRef{{Key: "k", Mode: m}} }
	after := func(m txlog.Mode) func(c *certify.Certifier) bool {
		return func(c *certify.Certifier) bool {
			c.Apply(5, &message.Record{Kind: message.RecordCommit, TxID: tx("1.1"), Keys: mode(m)})
			return c.Propose(message.Propose{TxID: tx("2.1"), Keys: w(1)}, 0).Accept
		}
	}
	for m, wrong := range map[mutant.Set]func(c *certify.Certifier) bool{
		mutant.SharedNotIndexed:    after(txlog.ModeShared),
		mutant.ForUpdateNotIndexed: after(txlog.ModeLocked),
		mutant.NoReservation: func(c *certify.Certifier) bool {
			c.Propose(message.Propose{TxID: tx("1.1"), Keys: w(0)}, 0)
			return c.Propose(message.Propose{TxID: tx("2.1"), Keys: w(0)}, 0).Accept
		},
		mutant.SharedCompatible: func(c *certify.Certifier) bool {
			c.Propose(message.Propose{TxID: tx("1.1"), Keys: mode(txlog.ModeShared)}, 0)
			return c.Propose(message.Propose{TxID: tx("2.1"), Keys: w(0)}, 0).Accept
		},
		mutant.OrphanLocalDrop: func(c *certify.Certifier) bool {
			c.Propose(message.Propose{TxID: tx("1.1"), Keys: w(0)}, 0)
			c.Orphans(time.Second)
			return c.Reservations() == 0
		},
		mutant.ResolvedDropBeforeApply: func(c *certify.Certifier) bool {
			c.Propose(message.Propose{TxID: tx("1.1"), Keys: w(0)}, 0)
			c.Decided(message.Decided{TxID: tx("1.1"), Kind: message.RecordCommit, LSN: 9})
			return c.Reservations() == 0
		},
		mutant.PruneNoReject: func(c *certify.Certifier) bool {
			for lsn := txlog.LSN(1); lsn <= 20; lsn++ {
				c.Apply(lsn, &message.Record{Kind: message.RecordCommit, TxID: tx("1.1"), Keys: mode(txlog.ModeWritten)[:min(1, int(4/lsn))]})
			}
			return c.Propose(message.Propose{TxID: tx("2.1"), Keys: w(1)}, 0).Accept
		},
	} {
		require.False(t, wrong(certify.New(certify.Config{Horizon: 8})), "the correct certifier, %v", m)
		require.True(t, wrong(certify.New(certify.Config{Horizon: 8, Mutants: m})), "%v changes nothing", m)
	}
}

func BenchmarkCertify(b *testing.B) {
	c := certify.New(certify.Config{})
	b.ReportAllocs()
	var lsn txlog.LSN
	for b.Loop() {
		lsn++
		id := txlog.TxID{Origin: 1, Inc: 1, Seq: uint64(lsn)}
		refs := []txlog.KeyRef{
			{Key: txlog.Key(strconv.Itoa(int(lsn % 1000))), Mode: txlog.ModeWritten, Base: lsn - 1},
			{Key: "catalog", Mode: txlog.ModeShared, Base: lsn - 1},
		}
		if v := c.Propose(message.Propose{TxID: id, Keys: refs}, 0); !v.Accept {
			b.Fatal(v)
		}
		c.Apply(lsn, &message.Record{Kind: message.RecordCommit, TxID: id, Keys: refs})
	}
}
