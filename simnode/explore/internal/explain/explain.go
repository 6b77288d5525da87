package explain

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/anywriter/anywriter/internal/stmtclass"
	"github.com/anywriter/anywriter/simnode/explore/internal/mask"
	"github.com/anywriter/anywriter/simnode/explore/internal/oracle"
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/explore/report"
	"github.com/anywriter/anywriter/simnode/hook"
)

// story is a run with its verdict.
type story struct {
	oracle.Verdict
	run    *record.Run
	ranges []mask.Range
}

// What a finding keeps of a long run or a large difference.
const (
	mostSteps = 2000
	mostRows  = 200
)

// Finding describes the anomaly of a run, but for the command that replays it. The ids of the
// sequences with these ranges are shown as if they hadn't been moved.
func Finding(run *record.Run, v oracle.Verdict, ranges []mask.Range) *report.Finding {
	s := story{v, run, ranges}
	f := &report.Finding{
		Kind: v.Kind, Title: s.plain(s.title()), Text: s.plain(s.text()), Mend: s.mend(), Reference: s.reference(),
		Faults: len(run.Struck()), Switches: run.Switches(), Token: run.Again().Token(),
	}
	for i := range run.Statements[:min(len(run.Statements), mostSteps)] {
		f.Steps = append(f.Steps, s.step(&run.Statements[i]))
	}
	for i := range run.Copies {
		f.Copies = append(f.Copies, s.copy(i))
	}
	for _, extra := range []bool{true, false} {
		rows := v.Difference.Missing
		if extra {
			rows = v.Difference.Extra
		}
		for _, row := range rows[:min(len(rows), mostRows/2)] {
			f.Rows = append(f.Rows, report.Row{Table: row.Table.Name, Extra: extra, Text: s.plain(Row(row))})
		}
	}
	slices.SortStableFunc(f.Rows, func(a, b report.Row) int { return strings.Compare(a.Table, b.Table) })
	return f
}

func (s story) plain(text string) string { return mask.MoveBack(text, s.ranges) }

// queryName finds the name that sqlc has given a query.
var queryName = regexp.MustCompile(`^\s*(?:--|/\*) name: (\w+)`)

func (s story) step(st *record.Statement) report.Step {
	step := report.Step{Copy: st.At.Copy, SQL: s.plain(stmtclass.Tidy(st.SQL)), Outcome: st.Tag, Fault: faultWords(st)}
	if name := queryName.FindStringSubmatch(st.SQL); name != nil {
		step.SQL = "/* " + name[1] + " */ " + step.SQL
	}
	if strings.HasPrefix(st.Tag, "SELECT ") {
		step.Outcome = count(st.Rows, "row")
	}
	for _, arg := range st.Args {
		step.Args = append(step.Args, s.plain(value(arg)))
	}
	switch {
	case st.Fault == record.Conflict, st.Fault == record.CutBefore:
		step.Outcome = ""
	case st.Code != "":
		step.Outcome = s.plain(st.Code + " " + st.Message)
	case st.Role == record.Setup, st.Role == record.RollsBack, st.Tag == "COMMIT" && st.Role == record.Commits:
		step.Outcome = "" // it says nothing new
	}
	switch {
	case st.Waited && !st.Ended:
		step.Outcome = "waits for a lock"
	case st.Waited:
		step.Outcome = strings.TrimSuffix("waits for a lock, then "+step.Outcome, ", then ")
	}
	return step
}

func (s story) copy(i int) report.Copy {
	c := s.run.Copies[i]
	out := report.Copy{Number: i + 1, Status: "no end", Result: s.plain(c.Result), Error: s.plain(c.Error)}
	switch c.Status {
	case record.Succeeded:
		out.Status = "success"
	case record.Failed, record.Panicked:
		out.Status = "error"
	case record.Absent:
		out.Status = "not started"
	}
	if slices.Contains(s.Difference.Results, i+1) && s.Reference.Copies[i].Status == record.Succeeded {
		expected := s.plain(s.Reference.Copies[i].Result)
		out.Expected = &expected
	}
	return out
}

func (s story) reference() string {
	switch {
	case s.Kind == report.HalfDone:
		return "the rows before"
	case s.Reference == nil:
		return ""
	case len(s.run.Copies) == 1 && s.Partial:
		return "the nearest state of the clean run"
	case len(s.run.Copies) == 1:
		return "the clean run"
	}
	var order []string
	for _, number := range s.Reference.Plan.Serial {
		order = append(order, strconv.Itoa(number))
	}
	return "the nearest serial order (" + strings.Join(order, ", ") + ")"
}

// Row gives a row's values with the names of their columns.
func Row(row record.Row) string {
	var parts []string
	for i, v := range row.Values {
		parts = append(parts, row.Table.Columns[i].Name+"="+value(v))
	}
	if row.Table.Name == record.SchemaTable {
		parts = []string{row.Values[0].Text}
	}
	if row.Count > 1 {
		parts = append(parts, fmt.Sprintf("(%d times)", row.Count))
	}
	return strings.Join(parts, " ")
}

func value(v hook.Value) string {
	switch {
	case v.Null:
		return "NULL"
	case v.Text == "" || v.Text == "NULL" || strings.ContainsAny(v.Text, " ,'\n"):
		return "'" + strings.ReplaceAll(v.Text, "'", "''") + "'"
	default:
		return v.Text
	}
}

// Difference says in a few words how rows differ from a reference's, such as "accounts.balance is
// 40 instead of 70 where id=1"; "" if they don't.
func Difference(d mask.Difference) string {
	var tables []string
	for _, row := range slices.Concat(d.Extra, d.Missing) {
		tables = append(tables, row.Table.Name)
	}
	slices.Sort(tables)
	if tables = slices.Compact(tables); d.Links && tables != nil {
		return "in " + strings.Join(tables, " and ") + " an id refers to the wrong row, or to one that was rolled back"
	}
	var parts []string
	for _, table := range tables {
		elsewhere := func(r record.Row) bool { return r.Table.Name != table }
		parts = append(parts, tableDifference(table, d.Hidden, slices.DeleteFunc(slices.Clone(d.Extra), elsewhere), slices.DeleteFunc(slices.Clone(d.Missing), elsewhere)))
	}
	if len(parts) > 3 {
		parts = append(parts[:2], fmt.Sprintf("%d more tables differ", len(parts)-2))
	}
	return strings.Join(parts, ", and ")
}

func tableDifference(table string, hidden map[string]bool, extra, missing []record.Row) string {
	surplus := 0
	for _, row := range extra {
		surplus += row.Count
	}
	for _, row := range missing {
		surplus -= row.Count
	}
	switch {
	case table == record.SchemaTable:
		return "the schema differs"
	case surplus > 0:
		return fmt.Sprintf("%s has %s too many", table, count(surplus, "row"))
	case surplus < 0:
		return fmt.Sprintf("%s lacks %s", table, count(-surplus, "row"))
	}
	got, want := extra[0], missing[0]
	if i := slices.IndexFunc(missing, func(r record.Row) bool { return r.Key() == got.Key() }); i >= 0 {
		want = missing[i]
	}
	var differing []int
	for i := range got.Values {
		if len(got.Values) == len(want.Values) && got.Values[i] != want.Values[i] && !hidden[table+"."+got.Table.Columns[i].Name] {
			differing = append(differing, i)
		}
	}
	if len(differing) == 0 || len(got.Values[differing[0]].Text)+len(want.Values[differing[0]].Text) > 60 {
		return fmt.Sprintf("%s has %s with other values", table, count(len(extra), "row"))
	}
	i := differing[0]
	text := fmt.Sprintf("%s.%s is %s instead of %s", table, got.Table.Columns[i].Name, value(got.Values[i]), value(want.Values[i]))
	if key := got.Key(); key != "" && key == want.Key() {
		text += " where " + key
	}
	return text
}

func count(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}
