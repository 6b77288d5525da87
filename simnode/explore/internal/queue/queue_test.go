package queue

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/hook"
)

var now = time.Date(2030, 1, 2, 12, 0, 0, 0, time.UTC)

// newTable returns a table whose first column is its key.
func newTable(name, columns string) *hook.Table {
	t := &hook.Table{Name: name}
	for i, c := range strings.Fields(columns) {
		t.Columns = append(t.Columns, hook.Column{Name: c, Key: i == 0})
	}
	return t
}

// values splits a row at |. An empty value is NULL.
func values(row string) (values []hook.Value) {
	for text := range strings.SplitSeq(row, "|") {
		values = append(values, hook.Value{Text: text, Null: text == ""})
	}
	return values
}

func delta(table *hook.Table, before, after string) record.Delta {
	d := record.Delta{}
	if before != "" {
		d.Add(table, values(before), -1)
	}
	if after != "" {
		d.Add(table, values(after), 1)
	}
	return d
}

// step is an autocommit statement with its tag and its commit.
type step struct {
	sql, tag string
	rows     record.Delta
}

func round(steps ...step) *record.Run {
	run := &record.Run{Began: now}
	for i, s := range steps {
		run.Statements = append(run.Statements, record.Statement{
			Text: record.ReadText(s.sql), At: record.Point{Copy: 1}, SQL: s.sql, Tag: s.tag, Ended: true, Committed: true, Transaction: i + 1,
		})
		if s.rows != nil {
			run.Commits = append(run.Commits, record.Commit{Copy: 1, Rows: s.rows, Transaction: i + 1})
		}
	}
	return run
}

const (
	queued  = "1|queued|2030-01-02 11:00:00+00|0||"
	claimed = "1|running|2030-01-02 11:00:00+00|1|2030-01-02 12:10:00+00|"
	done    = "1|done|2030-01-02 11:00:00+00|1|2030-01-02 12:10:00+00|"
)

var accounts = newTable("accounts", "id balance")

// learnLease learns a queue whose claim is a commit of its own.
func learnLease(t *testing.T, name string, otherTables ...string) (*Model, *hook.Table) {
	jobs, poll := newTable(name, "id state period n until problem"), "update "+name+" set state = 'running' where until < now()"
	catalog := Catalog{Parents: map[string][]string{}}
	for _, table := range otherTables {
		catalog.Parents[table] = nil
	}
	m, changing := Observation{Prior: &Model{}, Catalog: catalog, Rounds: []*record.Run{
		round(
			step{poll, "UPDATE 1", delta(jobs, queued, claimed)},
			step{"update accounts set balance = 110", "UPDATE 1", delta(accounts, "1|100", "1|110")},
			step{"update " + name + " set state = 'done'", "UPDATE 1", delta(jobs, claimed, done)},
		),
		round(step{poll, "UPDATE 0", nil}),
	}}.Learn()
	require.Nil(t, changing)
	return m, jobs
}

func TestBookkeepingIsInferred(t *testing.T) {
	m, jobs := learnLease(t, "jobs")
	require.Equal(t, []string{"jobs"}, m.JobTables())
	require.Equal(t, []string{"jobs (n, until)"}, m.Bookkeeping(nil))
	for table, isSuggested := range map[string]bool{"accounts": false, "refunds": false, "job_errors": true, "job_log": true} {
		require.False(t, m.hidesTable(table), table)
		require.Equal(t, isSuggested, m.suggests(column{table: table}), table)
	}

	once, twice := m.Track(now), m.Track(now)
	shown := once.Add(delta(jobs, queued, done), false, now)
	require.Equal(t, shown, twice.Add(delta(jobs, queued, "1|done|2030-01-02 11:00:00+00|2|2030-01-02 12:11:00+00|timeout"), false, now))
	require.Len(t, shown, 2, "the state is compared")
	require.Equal(t, once.State(), twice.State())
	require.Empty(t, once.Add(delta(jobs, done, ""), false, now), "the deletion of a finished job is a cleanup")
}

func TestStateFollowsValuesThatLookGenerated(t *testing.T) {
	m, _ := learnLease(t, "jobs")
	stateAfter := func(versions ...string) State {
		tracker := m.Track(now)
		for i := 1; i < len(versions); i++ {
			tracker.Add(delta(accounts, "1|"+versions[i-1], "1|"+versions[i]), false, now)
		}
		return tracker.State()
	}
	for _, v := range [][]string{
		{"10000", "10010", "10017", "10009"},
		{"2030-01-02 12:00:00+00", "2030-01-02 12:00:01+00", "2030-01-02 12:00:02+00", "2030-01-02 11:00:00+00"},
		{"awaiting_payment", "payment_received", "ready_for_shipping", "already_delivered"},
	} {
		require.NotEqual(t, State{}, stateAfter(v[0], v[1]))
		require.NotEqual(t, stateAfter(v[0], v[1]), stateAfter(v[0], v[1], v[2]))
		require.Equal(t, stateAfter(v[0], v[1]), stateAfter(v[0], v[3]), "the value may differ between runs")
		require.Equal(t, State{}, stateAfter(v[0], v[1], v[0]), "the change is undone")
	}
}

func TestExpireMovesOnlyTheQueuesTimes(t *testing.T) {
	m, jobs := learnLease(t, "jobs")
	tracker := m.Track(now)
	tracker.Add(delta(jobs, queued, claimed), true, now)
	updates := tracker.Expire(delta(jobs, "", claimed), nil, LeaseAge, now)
	require.Len(t, updates, 1)
	require.Equal(t, values("1|running|2030-01-02 11:00:00+00|1|2030-01-02 07:10:00+00|"), updates[0].New)
	require.Empty(t, tracker.Expire(delta(jobs, "", "2|queued||0|2030-01-09 12:00:00+00|"), nil, LeaseAge, now), "it is beyond the horizon")
}

func TestATimeThatIsAPositionIsNoLease(t *testing.T) {
	events := newTable("events", "id at")
	initial := delta(events, "", "1|2030-01-02 11:59:59.5+00")
	initial.Merge(delta(events, "", "2|1893585600"), 1)
	initial.Merge(delta(events, "", "3|2030-01-02 15:00:00+00"), 1)
	m := Ignoring(nil).WithInitialRows(initial, now)
	for _, c := range []struct {
		column
		text string
		want bool
	}{
		{column{"readers", "at"}, "2030-01-02 11:59:59.5+00", true},
		{column{"readers", "at"}, "2030-01-02 11:59:59.6+00", false},
		{column{"readers", "watermark"}, "2030-01-02 11:59:59.6+00", true},
		{column{"checkpoints", "locked_at"}, "2030-01-02 11:59:59.6+00", false},
		{column{"jobs", "at"}, "1893585600", false},             // the same second by chance
		{column{"jobs", "at"}, "2030-01-02 15:00:00+00", false}, // not yet due
	} {
		require.Equal(t, c.want, m.isPosition(c.column, hook.Value{Text: c.text}, now), c)
	}
}

func TestOnlyALibrarysClaimIsReleased(t *testing.T) {
	for tables, releases := range map[string]bool{"jobs": false, "queue.jobs": false, "queue.jobs queue.migrations": true} {
		names := strings.Fields(tables)
		m, jobs := learnLease(t, names[0], names...)
		tracker := m.Track(now)
		tracker.Add(delta(jobs, queued, claimed), true, now)
		var want []hook.Change
		if releases {
			want = []hook.Change{{Table: jobs, Old: values(claimed), New: values("1|queued|2030-01-02 11:00:00+00|1||")}}
		}
		require.Equal(t, want, tracker.Release(delta(jobs, "", claimed)), tables)
	}
}

func TestTimesAfterTheJumpAreRewound(t *testing.T) {
	ledger := newTable("ledger", "id booked day due")
	tracker := (&Model{}).Track(now)
	tracker.ClockAdvanced(Horizon)
	got := tracker.Add(delta(ledger, "", "1|2030-01-03 13:00:01.5+00|2030-01-03|2031-01-01 00:00:00+00"), false, now)
	require.Equal(t, delta(ledger, "", "1|2030-01-02 12:00:01.5+00|2030-01-02|2031-01-01 00:00:00+00"), got)
}

func TestStoredTimes(t *testing.T) {
	for text, anHourEarlier := range map[string]string{
		"2030-01-02 12:00:00.25+00": "2030-01-02 11:00:00.25+00",
		"2030-01-02T00:30:00Z":      "2030-01-01T23:30:00Z",
		"1893585600":                "1893582000",
		"1893585600.5":              "1893582000.5",
		"1893585600000":             "1893582000000",
		"1893585600000000000":       "1893582000000000000",
		"2030-01-02":                "",
		"613007":                    "",
		"at 2030-01-02 12:00:00":    "",
		"2030-01-02 12:00:00 late":  "",
	} {
		at, ok := parseTime(hook.Value{Text: text}, now)
		if require.Equal(t, anHourEarlier != "", ok, text); ok {
			require.Equal(t, anHourEarlier, at.minus(time.Hour).Text)
		}
	}
}

func TestStatementsReachTablesThroughFunctionsAndParents(t *testing.T) {
	c := Catalog{Parents: map[string][]string{"q.part1": {"job"}}, Bodies: map[string]string{"take": "select inner_take()", "inner_take": "UPDATE Q.JOB"}}
	require.True(t, c.reaches(c.expand("select q.take()"), "q.part1"))
	require.False(t, c.reaches(c.expand("select mistake(), job_id from jobs"), "q.part1"))
}
