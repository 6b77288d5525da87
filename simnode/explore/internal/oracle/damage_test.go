package oracle

import (
	"strings"
	"testing"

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
