package oracle

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/simnode/explore/internal/mask"
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/hook"
)

func TestTheDamageOfARace(t *testing.T) {
	table := &hook.Table{Name: "t_2030", Columns: []hook.Column{{Name: "id", Key: true}, {Name: "m"}, {Name: "n"}, {Name: "at"}}}
	outcome := func(rows string) mask.Outcome {
		o := mask.Outcome{Rows: record.Delta{}}
		for row := range strings.SplitSeq(rows, ";") {
			v := strings.Fields(row)
			o.Rows.Add(table, []hook.Value{{Text: v[0]}, {Text: v[1]}, {Text: v[2]}, {Text: "2030-01-" + v[3]}}, 1)
		}
		return o
	}
	o := &Oracle{Masks: mask.New(nil, nil)}
	o.Masks.Parents = map[string]string{table.Name: "t"}
	run := &record.Run{Statements: []record.Statement{{SQL: "update t_2030 set n = 1, at = now()"}}}
	run.Began = time.Date(2030, 1, 1, 10, 0, 0, 0, time.UTC)
	got := outcome("1 0 0 01T10:00:00")
	for name, test := range map[string]struct{ references, want []string }{
		"a second":                    {[]string{"1 0 0 01T10:00:01"}, nil},
		"a second beside a number":    {[]string{"1 0 1 01T10:00:01"}, []string{"t.n"}},
		"a day and a second":          {[]string{"1 0 0 02T10:00:01"}, []string{"t.at"}},
		"a column beside a row":       {[]string{"1 0 1 01T10:00:01; 2 0 0 01T10:00:00"}, []string{"t", "t.n"}},
		"the least of two references": {[]string{"1 1 1 01T10:00:00", "1 0 1 01T10:00:00"}, []string{"t.n"}},
		"a second breaks no tie":      {[]string{"1 1 0 01T10:00:01", "1 0 1 01T10:00:00"}, []string{"t.m"}},
	} {
		var differences []mask.Difference
		for _, rows := range test.references {
			differences = append(differences, o.Masks.Compare(got, outcome(rows)))
		}
		require.Equal(t, test.want, o.leastDamage(run, differences), name)
	}
}

func TestOnlyEvidenceOfAClockExcusesATime(t *testing.T) {
	table := &hook.Table{Name: "t", Columns: []hook.Column{{Name: "id", Key: true}, {Name: "at"}}}
	runWith := func(value string) *record.Run {
		rows := record.Changed([]hook.Change{{Table: table, New: []hook.Value{{Text: "1"}, {Text: value}}}})
		return &record.Run{Began: time.Date(2030, 1, 1, 10, 0, 0, 0, time.UTC), Commits: []record.Commit{{Rows: rows}}}
	}
	for name, test := range map[string]struct {
		got, want        string
		varies, isDamage bool
	}{
		"days in JSON":              {got: `["2030-01-01T10:00:00Z"]`, want: `["2030-01-31T10:00:00Z"]`, isDamage: true},
		"an hour in JSON":           {got: `["2030-01-01T10:00:00Z"]`, want: `["2030-01-01T11:00:00Z"]`, isDamage: true},
		"a large number":            {got: "1800000001", want: "1800000002", isDamage: true},
		"a number beside the clock": {got: "[1893492001, 1800000001]", want: "[1893492002, 1800000002]", isDamage: true},
		"a fixed time":              {got: "2031-01-01 00:01:40", want: "2031-01-01 00:03:20", isDamage: true},
		"a missing time":            {got: "[]", want: "[1893492001]", isDamage: true},
		"the clock beside a number": {got: "[1893492001, 1800000001]", want: "[1893492002, 1800000001]"},
		"the clock of another zone": {got: "2030-01-01 23:00:01+13", want: "2030-01-01 23:00:02+13"},
		"the clock in minutes":      {got: "2030-01-01 10:00", want: "2030-01-01 10:01"},
		"the clock in a sentence":   {got: "At 2030-01-01 10:00:01.", want: "At 2030-01-01 10:00:02."},
		"an expiry that varies":     {got: "2031-01-01 10:00:01", want: "2031-01-01 10:00:02", varies: true},
	} {
		t.Run(name, func(t *testing.T) {
			o, run, reference := &Oracle{Masks: mask.New(nil, nil)}, runWith(test.got), runWith(test.want)
			d := o.Masks.Compare(Outcome(run), Outcome(reference))
			if test.varies {
				o.Masks.Learn(run, reference)
			}
			require.Equal(t, test.isDamage, len(o.damage(run, d)) > 0)
		})
	}
}
