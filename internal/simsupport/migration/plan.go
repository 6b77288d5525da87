package migration

import (
	"fmt"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/internal/plural"
	"github.com/anywriter/anywriter/internal/stmtclass"
)

// Plan is the steps that build a schema, in order.
type Plan struct {
	Steps []Step
	// Tools has the names of the tools whose rules were followed, each once.
	Tools []string
	// Applied has the files that the steps come from, each once.
	Applied []string
	// Skipped has the other SQL files of the folders, except for the down migrations, which
	// DownMigrations counts.
	Skipped        []string
	DownMigrations int
	// Warnings describes the guesses that may make the schema differ from the project's, and the files that
	// their tool would refuse. Running the plan may add more.
	Warnings []string
	// VersionTables has the tables in which the tools would have recorded the migrations. The plan
	// records nothing, so a tool that runs afterwards applies every migration again.
	VersionTables []VersionTable

	// refused has the files with a statement that Warnings names as refused by their tool.
	refused []string
}

// VersionTable is the table in which a tool records the migrations that it has applied.
type VersionTable struct {
	// Schema is empty unless the tool or its configuration chooses one. Neither name has quotes.
	Schema, Name string
	Tool         string
	// Command runs the tool, such as "goose up". It is empty for a tool without a command line.
	Command string
}

// Step is the statements of one file, or of one section of a file that has several.
type Step struct {
	File       string
	Tool       string      // the tool whose rules were followed; empty for plain SQL
	Statements []Statement // never empty
	// Transaction is true if the statements run between BEGIN and COMMIT.
	Transaction bool
	// SharesTransaction is true if the step goes on in the previous step's transaction, which has no COMMIT then.
	// If a file has ended that transaction, the step has none.
	SharesTransaction bool
	// OptOutAdvice says how the file can turn its tool's transaction off. It is empty if it can't.
	OptOutAdvice string
	// Dump is true if pg_dump wrote the file.
	Dump bool
	// NewSession is true if the step needs a new connection, with the database's current defaults.
	NewSession bool
	// Prepare and Reset have the tool's own commands before and after the step, outside its transaction.
	Prepare, Reset []string

	// refusal is the warning that the tool itself would refuse the file, or "".
	refusal string
	// commitRefusal is the warning that the tool would fail after the file's last statement, or "".
	commitRefusal string
	// queryAdvice says how a statement gets a query of its own.
	queryAdvice string
}

// Statement is one command.
type Statement struct {
	SQL  string
	File string // differs from the step's file if that includes another
	Line int    // where the command begins, from 1
	// Data is the rows of COPY FROM STDIN, which begin on DataLine. DataLine is 0 for other commands.
	Data     string
	DataLine int
	// SharesQuery is true if the tool sends the command in one query with another, and ContinuesQuery if
	// that includes the previous one.
	SharesQuery, ContinuesQuery bool
}

// BeginsTransaction reports whether the statement is BEGIN or START TRANSACTION.
func (st Statement) BeginsTransaction() bool { return beginsTransaction.MatchString(st.SQL) }

// ControlsTransaction reports whether the statement begins or ends a transaction, or concerns a savepoint.
func (st Statement) ControlsTransaction() bool { return controlsTransaction.MatchString(st.SQL) }

// EndsTransaction reports whether the statement commits, prepares or rolls back a whole transaction.
func (st Statement) EndsTransaction() bool {
	return finishesTransaction.MatchString(st.SQL) && !rollsBackToSavepoint.MatchString(stmtclass.Tidy(st.SQL))
}

// RollsBack reports whether the statement rolls back a whole transaction.
func (st Statement) RollsBack() bool { return rollsBack.MatchString(st.SQL) && st.EndsTransaction() }

// IsTransactionScoped reports whether the effect of the statement ends with its transaction.
func (st Statement) IsTransactionScoped() bool {
	if !runsAtOnce.MatchString(st.SQL) {
		return false
	}
	text := stmtclass.Tidy(st.SQL)
	return setsForTransaction.MatchString(text) || transactionScoped.MatchString(text)
}

// SetsLocal reports whether the statement changes a setting until the end of its transaction.
func (st Statement) SetsLocal() bool {
	return runsAtOnce.MatchString(st.SQL) && setsLocal.MatchString(stmtclass.Tidy(st.SQL))
}

// Clone returns a copy of the plan whose warnings can be added to.
func (p *Plan) Clone() *Plan {
	clone := *p
	clone.Warnings, clone.refused = slices.Clone(p.Warnings), slices.Clone(p.refused)
	return &clone
}

// AddRefusal warns that a statement of a step fails for a reason in the query that its tool sends it in. A
// file gets only one warning about a statement that its tool would refuse.
func (p *Plan) AddRefusal(step Step, st Statement, reason string) {
	if !slices.Contains(p.refused, step.File) {
		p.refused = append(p.refused, step.File)
		p.Warnings = append(p.Warnings, queryRefusal(st, reason, step.Tool, step.queryAdvice))
	}
}

// Summary returns one line with the tools, the number of files applied and the files skipped.
func (p *Plan) Summary() string {
	const maxNames = 3
	details := slices.Clone(p.Skipped[:min(len(p.Skipped), maxNames)])
	if more := len(p.Skipped) - maxNames; more > 0 {
		details = append(details, plural.Count(more, "other file"))
	}
	if p.DownMigrations > 0 {
		details = append(details, plural.Count(p.DownMigrations, "down migration"))
	}
	line := fmt.Sprintf("%s, %s applied, %d skipped", strings.Join(p.Tools, " and "), plural.Count(len(p.Applied), "file"), len(p.Skipped)+p.DownMigrations)
	if len(details) > 0 {
		line += " (" + strings.Join(details, ", ") + ")"
	}
	return strings.Join(append([]string{line}, p.Warnings...), "; ")
}

// RunTheTool returns the advice for a project that the real tool may load and this package can't.
// toolName is that of a Step, and may be empty.
func RunTheTool(toolName string) string {
	command := "TOOL up"
	if i := slices.IndexFunc(tools, func(t *tool) bool { return t.name == toolName && t.command != "" }); i >= 0 {
		command = tools[i].command
	}
	return fmt.Sprintf("run the tool itself: anywriter sim -- sh -c '%s && TESTS', or --setup '%[1]s', or simtest.Migrate in Go", command)
}

// nameTheTool ends the messages about a layout that fits several tools.
const nameTheTool = "name the tool with --migration-tool or simtest.Migrations"

// errorAt returns an error for a line of a file.
func errorAt(file string, line int, format string, args ...any) error {
	return fmt.Errorf("%s:%d: %s", file, line, fmt.Sprintf(format, args...))
}
