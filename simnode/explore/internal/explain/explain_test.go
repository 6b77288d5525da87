package explain

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/simnode/explore/internal/oracle"
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/explore/report"
	"github.com/anywriter/anywriter/simnode/hook"
)

func statement(number int, sql string, args ...string) record.Statement {
	text := record.ReadText(sql)
	st := record.Statement{Text: text, SQL: sql, At: record.Point{Copy: number, Shape: text.Shape, Nth: 1}}
	for _, arg := range args {
		st.Args = append(st.Args, hook.Value{Text: arg})
	}
	return st
}

func TestCauseFitsTheRun(t *testing.T) {
	write := statement(1, "update a set n = n + 1")
	write.Autocommit, write.Committed, write.Tag = true, true, "UPDATE 1"
	for _, c := range []struct {
		ending      record.Ending
		run         record.Run
		fault, text string
	}{
		{ending: record.Reset, fault: "connection is reset", text: "treated the error as a failure"},
		{ending: record.Close, fault: "connection is closed", text: "lib/pq"},
		{ending: record.Shutdown, fault: "57P01", text: "lib/pq"},
		{ending: record.Kill, run: record.Run{Recovery: &record.Recovery{}}, fault: "killed", text: "delivered again"},
		{run: record.Run{Copies: []record.Copy{{ResultIgnored: true}}}, fault: "reset", text: "sent the request again"},
	} {
		cut := write
		cut.Fault, cut.Ending = record.CutAfter, c.ending
		c.run.Statements = []record.Statement{cut, write}
		f := Finding(&c.run, oracle.Verdict{Kind: report.WrittenTwice}, nil)
		require.Contains(t, f.Steps[0].Fault, c.fault)
		require.Contains(t, f.Text, c.text)
	}
}

func TestCauseOfAWorkerRace(t *testing.T) {
	f := Finding(&record.Run{Recovery: &record.Recovery{}}, oracle.Verdict{Kind: report.WrittenTwice}, nil)
	require.Contains(t, f.Text, "Two workers took the same job")
}

func TestTitleOfACrash(t *testing.T) {
	for output, want := range map[string]string{
		"signal: killed": "crash: signal: killed",
		"exit status 2: panic: nil map\n\ngoroutine 1 [running]:":                                                                   "crash: panic: nil map",
		"exit status 1: node:events:497\n      throw er; // Unhandled 'error' event\n      ^\n\nError: read ECONNRESET\n    at TCP": "crash: Error: read ECONNRESET",
	} {
		for _, run := range []record.Run{{ServiceCrash: output}, {Copies: []record.Copy{{Status: record.Crashed, Error: output}}}} {
			f := Finding(&run, oracle.Verdict{Kind: report.Crash}, nil)
			require.Equal(t, want, f.Title)
			require.Equal(t, output, f.Output)
		}
	}
	f := Finding(&record.Run{Outage: "500"}, oracle.Verdict{Kind: report.Outage}, nil)
	require.Equal(t, []string{"outage: the service keeps failing", "500"}, []string{f.Title, f.Output})
}

func TestSecretsAreHidden(t *testing.T) {
	read := func(column, value string) record.Statement {
		st := statement(1, "select * from t")
		st.Sample = hook.Sample{Columns: []string{column}, Rows: [][]hook.Value{{{Text: value}}}}
		return st
	}
	shown := func(st record.Statement) string {
		steps, _ := Trace(&record.Run{Statements: []record.Statement{st}})
		text, err := json.Marshal(steps)
		require.NoError(t, err)
		return string(text)
	}
	for _, st := range []record.Statement{
		read("password", "xyzzy"),
		read("User.passwordHash", "xyzzy"),
		read("api_key", "xyzzy"),
		read("refreshToken", "xyzzy"),
		read("settings", `{"webhook_secret": "xyzzy"}`),
		read("value", "$2b$10$xyzzy"),
		statement(1, `select 1 from t where "t"."token" = $2`, "a", "xyzzy"),
		statement(1, "update t set password = crypt($1, salt)", "xyzzy"),
		statement(1, "update t set password = 'xyzzy''s'"),
		statement(1, `insert into t (id, "password") values (coalesce($1, 0), 'a'), (2, $2)`, "1", "xyzzy"),
		statement(1, "insert into t (name, password) values ('a, (b', 'xyzzy')"),
	} {
		require.NotContains(t, shown(st), "xyzzy")
	}
	for _, st := range []record.Statement{read("tokens", "4711"), read("hashtag", "4711x"), read("passenger", "4711x"), read("token_expires", "4711-01-02 03:04:05+00")} {
		require.Contains(t, shown(st), "4711")
	}
}

func TestLocate(t *testing.T) {
	// A step is a copy, its statement, and the stacks of all waiting goroutines. "!" marks a lock wait.
	for name, c := range map[string]struct{ steps, want string }{
		"helper":          {"1 a h,x; 1 b h,y", "x y"},
		"one call":        {"1 a x,m; 1 b x,m", "x x"},
		"two requests":    {"1 a x; 2 c y|z; 2 d w|y; 1 b y", "x z w y"},
		"one waits":       {"1 a x|x; 2 a! x|y; 1 b x|y; 2 b y", "x x y y"},
		"a library's own": {"1 a |x", ""},
		"ambiguous":       {"1 a x|y", ""},
	} {
		var statements []record.Statement
		for step := range strings.SplitSeq(c.steps, "; ") {
			fields := strings.Fields(step)
			sql, waited := strings.CutSuffix(fields[1], "!")
			st := statement(int(fields[0][0]-'0'), sql)
			st.Waited, st.Location = waited, strings.NewReplacer(",", "\t", "|", "\n").Replace(fields[2])
			statements = append(statements, st)
		}
		require.Equal(t, c.want, strings.Join(locate(statements), " "), name)
	}
}

func TestIgnoreOption(t *testing.T) {
	require.Empty(t, IgnoreOption(nil, true))
	require.Equal(t, "--ignore a.b,c", IgnoreOption([]string{"a.b", "c"}, true))
	require.Equal(t, "--ignore '(schema),order*items'", IgnoreOption([]string{"(schema)", "order items"}, true))
	require.Equal(t, `Ignore: []string{"a.b", "c"}`, IgnoreOption([]string{"a.b", "c"}, false))
}

func TestLongResultsAreComparedByField(t *testing.T) {
	long := strings.Repeat("x", 100)
	user := func(at, rest string) string {
		return `{"bio": "` + long + `", "at": "` + at + `T00:00:00Z", ` + rest + `}`
	}
	for _, c := range []struct {
		got, want string
		lines     []string
	}{
		{`{"n": 1}`, `{"n": 2}`, nil},
		{user("2020-01-01", `"a": [{"n": 1}]`), user("2020-01-02", `"a": [{"n": 2}, null]`), []string{"a[0].n is 1 instead of 2", "a[1] is missing instead of null"}},
		{user("2020-01-01", `"n": 1`), user("2020-01-02", `"n": 1`), []string{`at is "2020-01-01T00:00:00Z" instead of "2020-01-02T00:00:00Z"`}},
		{long + "\na", long + "\na\nb", []string{"line 3 is missing instead of b"}},
		{"2020-01-01\n1\n" + long, "2020-01-02\n2\n" + long, []string{"line 2 is 1 instead of 2"}},
		{long + "1", long + "2", []string{"line 1 is ..." + long[:47] + "1 instead of ..." + long[:47] + "2"}},
	} {
		masked := strings.NewReplacer("2020-01-01", "0", "2020-01-02", "0").Replace
		require.Equal(t, c.lines, resultDifferences(compared{c.got, masked(c.got)}, compared{c.want, masked(c.want)}))
	}
}
