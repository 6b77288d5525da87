package mask_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/simnode/explore/internal/mask"
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/hook"
)

// outcome reads "table: value | value; table: value; => result".
func outcome(text string) mask.Outcome {
	o := mask.Outcome{Rows: record.Delta{}, Results: map[int]string{}}
	for part := range strings.SplitSeq(text, "; ") {
		if result, ok := strings.CutPrefix(part, "=> "); ok {
			o.Results[1] = result
			continue
		}
		name, row, _ := strings.Cut(part, ": ")
		table, values := &hook.Table{Name: name}, []hook.Value(nil)
		for i, v := range strings.Split(row, " | ") {
			table.Columns = append(table.Columns, hook.Column{Name: string(rune('a' + i))})
			values = append(values, hook.Value{Text: strings.TrimPrefix(v, "NULL"), Null: v == "NULL"})
		}
		o.Rows.Add(table, values, 1)
	}
	return o
}

func run(text string) *record.Run {
	o := outcome(text)
	return &record.Run{Commits: []record.Commit{{Copy: 1, Rows: o.Rows}}, Copies: []record.Copy{{Status: record.Succeeded, Result: o.Results[1]}}}
}

var ranges = []mask.Range{{First: 613_007, Last: 618_009, Offset: 613_006}}

func TestMasks(t *testing.T) {
	const (
		u1, u2 = "0a1b2c3d-0000-4000-8000-000000000001", "0a1b2c3d-0000-4000-8000-000000000002"
		u3, u4 = "ffffffff-0000-4000-8000-000000000003", "12345678-0000-4000-8000-000000000004"
	)
	for _, c := range []struct {
		name         string
		clean, again string // again is "" for the same
		same, differ []string
		ignore       []string
		unmoved      bool
	}{
		{name: "nothing varies", clean: "t: 1 | ; t: 2 | x", same: []string{"t: 2 | x; t: 1 | "}, differ: []string{"t: 1 | NULL; t: 2 | x", "t: 1 | ; t: 2 | x; t: 2 | x"}},
		{
			name: "a time beside an amount", clean: "t: paid 30 at 2026-01-02 10:00:00.5+00", again: "t: paid 30 at 2026-01-02 10:00:01+00",
			same:   []string{"t: paid 30 at 2026-01-02 10:01:00.123456+00"},
			differ: []string{"t: paid 30 at 2026-02-01 10:00:01+00", "t: paid 60 at 2026-01-02 10:00:01+00", "t: paid 30 at 2020-01-01 00:00:00+00"}, // the initial data's time
		},
		{
			name: "a number that varies beside one that doesn't", clean: `t: {"cents": 3, "ms": 3}`, again: `t: {"cents": 3, "ms": 4}`,
			same: []string{`t: {"cents": 3, "ms": 51}`}, differ: []string{`t: {"cents": 6, "ms": 3}`},
		},
		{
			name: "fixed times beside a token that resembles a duration", clean: "t: Tgt/8h+ry 30s 2026-03-01", again: "t: dBTadKu4l 30s 2026-03-01",
			same: []string{"t: 1h-IIh_BW 30s 2026-03-01"}, differ: []string{"t: eyBq9p9LF 60s 2026-03-01", "t: eyBq9p9LF 30s 2026-04-01"},
		},
		{
			name: "compressed data that begins alike by chance", clean: "t: new .eJxVjEEO_C2" + strings.Repeat("aB3", 30), again: "t: new .eJxVjEEO_C2" + strings.Repeat("c4D", 30),
			same: []string{"t: new .eJxVjMsO-7" + strings.Repeat("5eF", 30)}, differ: []string{"t: old .eJxVjEEO_C2" + strings.Repeat("5eF", 30)},
		},
		{name: "a random sign", clean: "t: 17", again: "t: -4", same: []string{"t: -0.5"}},
		{name: "a random sign in a text", clean: `t: {"hash": 17, "n": -3}`, again: `t: {"hash": -4, "n": -3}`, same: []string{`t: {"hash": -0.5, "n": -3}`}, differ: []string{`t: {"hash": 17, "n": 3}`}},
		{name: "a port on the loopback", clean: "t: http://127.0.0.1:40001/a", same: []string{"t: http://127.0.0.1:40002/a"}, differ: []string{"t: http://127.0.0.1:40001/b"}},
		{name: "random times", clean: "t: 2026-01-02 10:00:00", again: "t: 2021-05-06 07:08:09", same: []string{"t: 2030-01-01 00:00:00"}},
		{name: "durations", clean: `=> ok (0.0s) {"elapsed_s": 0}`, same: []string{`=> ok (1m2.5s) {"elapsed_s": 0}`}, differ: []string{`=> ok (0.0s) {"elapsed_s": 62}`, `=> no (0.0s) {"elapsed_s": 0}`}},
		{
			name: "random words", clean: "t: tok_9f3aZ-c2 active", again: "t: tok_-Qx81_bb7= active",
			same: []string{"t: tok_12345678 active"}, differ: []string{"t: tok_9f3aZ-c2 revoked", "t: tok_9f3aZ-c2"},
		},
		{
			name: "base64 with a part that looks like a duration", clean: "t: gRm-5s-54Nmw==; => 8h+ry13Oj", again: "t: dBTadKu4lhKc==; => eyBq9p9LF",
			same: []string{"t: 1h-IIh_BWT2f==; => OZW/93m", "t: QXBTbFO4-1ms==; => iB4kJLU9O"},
		},
		{
			name: "a fixed duration beside a random word", clean: "t: 9f3aZ-30s | 9f3aZ 5m", again: "t: Qx81b-30s | Qx81b 5m",
			same: []string{"t: c2bb7-30s | c2bb7 5m"}, differ: []string{"t: c2bb7-60s | c2bb7 5m", "t: c2bb7-30s | c2bb7 10m"},
		},
		{
			name: "a varying duration beside a random word", clean: "t: 9f3aZ-5ms | 9f3aZ 5ms", again: "t: Qx81b-6ms | Qx81b 6ms",
			same: []string{"t: c2bb7-1.5s | c2bb7 1.5s"}, differ: []string{"t: c2bb7-1.5s | c2bb7 never"},
		},
		{
			name: "a UUID that travels", clean: "p: " + u1 + "; c: " + u1 + "; => " + u1, again: "p: " + u2 + "; c: " + u2 + "; => " + u2,
			same:   []string{"p: " + u3 + "; c: " + u3 + "; => " + u3},
			differ: []string{"p: " + u3 + "; c: " + u4 + "; => " + u3, "p: " + u3 + "; c: " + u3 + "; => " + u4},
		},
		{
			name: "an id that travels", clean: "orders: 613007 | x; log: PO0613007; => order 613007",
			same:   []string{"orders: 613008 | x; log: PO0613008; => order 613008"},
			differ: []string{"orders: 613008 | x; log: PO0613007; => order 613008", "orders: 613008 | x; log: PO0613008; => order 613007"},
		},
		{
			name: "ids that change places", clean: "orders: 613007 | x; orders: 613008 | y; item: 613007",
			same: []string{"orders: 613008 | x; orders: 613007 | y; item: 613008"}, differ: []string{"orders: 613008 | x; orders: 613007 | y; item: 613007"},
		},
		{
			name: "ids that weren't moved", clean: "orders: 1 | 1; => order 1", unmoved: true,
			same: []string{"orders: 2 | 1; => order 2"}, differ: []string{"orders: 2 | 5; => order 2", "orders: 1 | 1; orders: 2 | 1; => order 2"},
		},
		{name: "a counter beside such ids", clean: "orders: 1 | x; orders: 2 | x; n: 2", unmoved: true, differ: []string{"orders: 1 | x; orders: 2 | x; n: 1"}},
		{name: "ignored", clean: "t: 1 | x; log: a", ignore: []string{"log", "t.b"}, same: []string{"t: 1 | y"}, differ: []string{"t: 2 | x; log: a"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			m := mask.New(outcome("t: 2020-01-01 00:00:00+00").Rows, c.ignore)
			m.Ranges, m.Unmoved = ranges, map[string]bool{"orders.a": c.unmoved}
			if c.again != "" {
				require.NotZero(t, m.Compare(outcome(c.again), outcome(c.clean)).Size(), "before it has learnt")
				m.Learn(run(c.clean), run(c.again))
				c.same = append(c.same, c.again)
			}
			for _, text := range c.same {
				require.Zero(t, m.Compare(outcome(text), outcome(c.clean)), text)
			}
			for _, text := range c.differ {
				require.NotZero(t, m.Compare(outcome(text), outcome(c.clean)).Size(), text)
			}
		})
	}
}

// versions returns a run that writes one row, and replaces it with each further one.
func versions(rows ...string) *record.Run {
	r := &record.Run{}
	for i, row := range rows {
		delta := outcome(row).Rows
		if i > 0 {
			delta.Merge(outcome(rows[i-1]).Rows, -1)
		}
		r.Commits = append(r.Commits, record.Commit{Copy: 1, Rows: delta})
	}
	return r
}

func TestRowThatIsWrittenSeveralTimes(t *testing.T) {
	for _, c := range []struct {
		name   string
		a, b   []string
		repeat bool
	}{
		{"a short and a long number", []string{"t: 54535282 | new", "t: 54535282 | sent"}, []string{"t: 213303770 | new", "t: 213303770 | sent"}, true},
		{"a word of digits", []string{"t: 7580 | new", "t: 7580 | sent"}, []string{"t: 696c | new", "t: 696c | sent"}, true},
		{"an update within one millisecond", []string{"t: 1798374587640"}, []string{"t: 1798374587641", "t: 1798374587642"}, true},
		{"a status that a race decides", []string{"t: paid"}, []string{"t: paid", "t: canceled"}, false},
		{"such a status beside a number", []string{"t: order 7 paid"}, []string{"t: order 7 paid", "t: order 7 canceled"}, false},
		{"such a status beside a random number", []string{"t: 71 paid"}, []string{"t: 28 paid", "t: 28 canceled"}, false},
		{"a word without digits", []string{"t: 7580 | new", "t: 7580 | sent"}, []string{"t: cafe | new", "t: cafe | sent"}, true},
	} {
		m, a, b := mask.New(nil, nil), versions(c.a...), versions(c.b...)
		m.Learn(a, b)
		d := m.Repeats(mask.Outcome{Rows: a.Rows(len(a.Commits))}, mask.Outcome{Rows: b.Rows(len(b.Commits))})
		require.Equal(t, c.repeat, d.Size() == 0, c.name)
	}
}

func TestDifferenceHasOnlyTheRowTooMany(t *testing.T) {
	m := mask.New(nil, nil)
	m.Ranges = ranges
	d := m.Compare(outcome("orders: 613007 | x; orders: 613008 | x"), outcome("orders: 613007 | x"))
	require.Len(t, d.Extra, 1)
	require.Equal(t, "613008", d.Extra[0].Values[0].Text)
	require.Empty(t, d.Missing)
}

func FuzzMoveBack(f *testing.F) {
	f.Add(`{"id": 613008, "at": "2026-01-02T10:00:00Z", "n": "PO-00613009", "µ": 1.5e+3}`)
	f.Fuzz(func(t *testing.T, text string) {
		still := []mask.Range{{First: 613_007, Last: 618_009}}
		require.Equal(t, text, mask.MoveBack(text, still), "tokens add up to their text")
	})
}

func TestMoveBack(t *testing.T) {
	require.Equal(t, "id=2 PO-00000003 6130070", mask.MoveBack("id=613008 PO-00613009 6130070", ranges))
}

func TestNumbersThatGrow(t *testing.T) {
	for _, c := range []struct {
		format          string
		values          []int
		blind, unstable []string
	}{
		{"t: %d", []int{1, 2, 4, 5}, []string{"t.a"}, []string{"t.a"}},
		{"t: %d", []int{90, 80, 70, 60}, []string{"t.a"}, []string{"t.a"}},
		{"=> %d visits", []int{1, 2, 3, 4}, []string{"the result"}, nil},
		{"t: key-%d", []int{1, 2, 3, 4}, []string{"t.a"}, nil},
		{"t: %d", []int{1, 2, 1, 2}, nil, nil},
		{"t: %d", []int{3, 17, 52, 60}, nil, nil},
		{"t: %d", []int{1_700_000_001, 1_700_000_002, 1_700_000_003, 1_700_000_004}, nil, nil},
		{`t: {"workerPid": %d}`, []int{801, 802, 803, 804}, nil, nil},
	} {
		m := mask.New(nil, nil)
		var runs []*record.Run
		for i, value := range c.values {
			runs = append(runs, run(fmt.Sprintf(c.format, value)))
			runs[i].Began = time.Unix(int64(i), 0)
		}
		m.Learn(runs[0], runs[1])
		m.Learn(runs[2], runs[3])
		require.Equal(t, c.blind, m.Blind(), "%+v", c)
		require.Equal(t, c.unstable, m.Unstable(), "%+v", c)
		require.Len(t, m.Uncompared(), 1, "%+v", c)
	}
}
