package verify

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/cmd/anywriter/internal/status"
)

// jsonVersion grows when a field of Report is removed or changes its meaning.
const jsonVersion = 1

// Result is the verdict on a promise or on a run.
type Result string

// The results. Only a promise can be skipped: the configuration or the engine doesn't make it, or the
// server refuses what its check needs. Only the promise plain_tx can end in a warning. Neither changes
// the result of the run.
const (
	Held     Result = "held"
	Broken   Result = "broken"
	Unjudged Result = "unjudged"
	Skipped  Result = "skipped"
	Warning  Result = "warning"
)

// Report is the result of a run. Its JSON is the output of verify --json. A wrong command line or
// data source name prints an error and no report.
type Report struct {
	// Version is jsonVersion. Result is Held, Broken or Unjudged, for the exit statuses 0, 1 and 2.
	Version  int       `json:"version"`
	Result   Result    `json:"result"`
	Promises []Promise `json:"promises"`
	Nodes    []Node    `json:"nodes"`
	Writes   Writes    `json:"writes"`
	Cuts     Cuts      `json:"cuts"`
	Fence    Fence     `json:"fence"`
	// Problems are what has kept the run from being complete.
	Problems []string `json:"problems"`
	// Schema is the name of the run's schema. SchemaLeft is set if the run has created it, and it may still exist.
	Schema     string `json:"schema"`
	SchemaLeft bool   `json:"schema_left"`
	// Notes say what the run doesn't cover on this engine.
	Notes []string `json:"notes"`
	// SetupSQL is a script that an administrator must run before there can be a verdict.
	SetupSQL string `json:"setup_sql,omitempty"`
}

// Promise is the verdict on one promise, with its evidence or with up to three of its violations.
type Promise struct {
	// Name is not_lost, not_twice, no_effect, atomic, visible, unique_key, fence, foreign_key or plain_tx.
	Name       string   `json:"name"`
	Text       string   `json:"text"`
	Result     Result   `json:"result"`
	Detail     string   `json:"detail"`
	Violations []string `json:"violations"`
	// Advice says in whole sentences what to do about a broken promise or a warning, if that is known.
	Advice string `json:"advice,omitempty"`
}

// Node is a node at the end of a run.
type Node struct {
	Addr   string       `json:"addr"`
	Engine string       `json:"engine"`
	Role   cluster.Role `json:"role"`
	State  string       `json:"state"`
	Note   string       `json:"note"`
	// Operations counts the attempts that the node got. Share is their part of all, from 0 to 1.
	Operations int     `json:"operations"`
	Share      float64 `json:"share"`
	// Compared is set if the node's rows were compared with the outcomes.
	Compared bool `json:"compared"`
}

// Writes counts the workloads' writes by the outcome that the driver has reported.
type Writes struct {
	Acknowledged int `json:"acknowledged"`
	Failed       int `json:"failed"`
	Unknown      int `json:"unknown"`
	// Retries counts how often RunTx ran a function again.
	Retries int `json:"retries"`
	// LastError is the error of a failed write.
	LastError string `json:"last_error,omitempty"`

	transfers int
}

// Cuts counts the connections that were cut, and those among them that carried a commit.
type Cuts struct {
	Total   int `json:"total"`
	Commits int `json:"commits"`
}

// Fence has the value of commit_fence, and counts the lost commits that the fence was asked about.
type Fence struct {
	Mode       string `json:"mode"`
	Resolved   int    `json:"resolved"`
	Unresolved int    `json:"unresolved"`
}

// checkedNothing reports whether the run has stopped before it could judge a promise or run a workload.
func (r Report) checkedNothing() bool {
	judged := func(p Promise) bool { return p.Result != Unjudged && p.Result != Skipped }
	used := func(n Node) bool { return n.Operations > 0 }
	return !slices.ContainsFunc(r.Promises, judged) && !slices.ContainsFunc(r.Nodes, used)
}

// problemsOnly is String for a run whose tables would be empty.
func (r Report) problemsOnly() string {
	var text strings.Builder
	for _, problem := range r.Problems {
		text.WriteString("PROBLEM: " + status.Printable(problem) + "\n")
	}
	if r.SetupSQL != "" {
		text.WriteString("\n")
		for line := range strings.SplitSeq(r.SetupSQL, "\n") {
			text.WriteString(status.Printable(line) + "\n")
		}
		return text.String() + "Nothing was checked, so there is no verdict.\n"
	}
	problems := text.String()
	for _, n := range r.Nodes {
		if note := status.Printable(n.Note); !strings.Contains(problems, note) {
			text.WriteString(status.Printable(n.Addr) + ": " + note + "\n")
		}
	}
	text.WriteString("Nothing was checked, so there is no verdict.")
	if !slices.Contains(r.Problems, errInterrupted.Error()) {
		text.WriteString(` If the nodes can't be reached, run "anywriter doctor" with the same DSN.`)
	}
	return text.String() + "\n"
}

// String returns the report for a terminal.
func (r Report) String() string {
	if r.checkedNothing() {
		return r.problemsOnly()
	}
	var text strings.Builder
	table := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	line := func(format string, args ...any) {
		for i, arg := range args {
			if s, ok := arg.(string); ok {
				args[i] = status.Printable(s)
			}
		}
		_, _ = fmt.Fprintf(table, format+"\n", args...)
	}
	var notes []string
	for _, p := range r.Promises {
		result := string(p.Result)
		if p.Result == Broken {
			result = "BROKEN"
		}
		line("%s\t%s\t%s", result, p.Text, cmp.Or(p.Detail, strings.Join(p.Violations[:min(1, len(p.Violations))], ""), "-"))
	}
	line("\nNODE\tENGINE\tROLE\tSTATE\tOPERATIONS\tSHARE\tROWS")
	for _, n := range r.Nodes {
		rows := "not compared"
		if n.Compared {
			rows = "compared"
		} else if n.Note != "" {
			notes = append(notes, n.Addr+": "+n.Note)
		}
		line("%s\t%s\t%v\t%s\t%d\t%.0f %%\t%s", n.Addr, cmp.Or(n.Engine, "-"), n.Role, n.State, n.Operations, 100*n.Share, rows)
	}
	line("\n%d connections were cut, %d of them during a commit.", r.Cuts.Total, r.Cuts.Commits)
	if r.Writes.LastError != "" {
		line("A failed write: %s", r.Writes.LastError)
	}
	for _, note := range notes {
		line("%s", note)
	}
	for _, note := range r.Notes {
		line("NOTE: %s", note)
	}
	for _, p := range r.Promises {
		if p.Advice != "" {
			line("ADVICE: %s", p.Advice)
		}
	}
	for _, problem := range r.Problems {
		line("PROBLEM: %s", problem)
	}
	line("%s", map[Result]string{Held: "The promises hold.", Broken: "A promise is broken.", Unjudged: "There is no verdict."}[r.Result])
	_ = table.Flush() // a strings.Builder doesn't fail
	return text.String()
}
