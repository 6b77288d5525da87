package sqlfile

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/internal/simsupport/migration"
	"github.com/anywriter/anywriter/internal/simsupport/migrationwatch"
	"github.com/anywriter/anywriter/internal/simsupport/missingfeature"
	"github.com/anywriter/anywriter/internal/sqlstate"
)

// Error is a mistake in a file.
type Error struct {
	File string
	Line int // from 1
	// Err is a *pgconn.PgError if the server has refused a statement.
	Err error

	hint string
}

// Error returns the file, the line and the reason, with the server's SQLSTATE, detail and hint.
func (e *Error) Error() string {
	refused, ok := errors.AsType[*pgconn.PgError](e.Err)
	if !ok {
		return fmt.Sprintf("%s:%d: %v", e.File, e.Line, e.Err)
	}
	var text strings.Builder
	text.WriteString(fmt.Sprintf("%s:%d: %s (SQLSTATE %s)", e.File, e.Line, firstLine(refused.Message), refused.Code))
	for _, more := range []string{refused.Detail, refused.Hint, e.hint} {
		if more != "" {
			text.WriteString("\n\t" + more)
		}
	}
	return text.String()
}

// firstLine shortens a server's message. After an open quote it has the rest of the file.
func firstLine(message string) string {
	if line, _, cut := strings.Cut(message, "\n"); cut {
		return line + "…"
	}
	return message
}

// Unwrap returns Err.
func (e *Error) Unwrap() error { return e.Err }

// Run runs the steps of a plan on the database with the given URL. It stops at the first mistake,
// which it returns as an *Error. A file that leaves a transaction open is a mistake, unless its
// migration tool would commit it.
//
// Run adds to the plan's warnings: a file that fails in the queries that its tool would send, and a feature
// that the simulator lacks and whose error an exception handler has caught. The error for a mistake names
// those features too.
//
// On the simulator's DSQL mode Run goes on after a mistake, and returns all of them as *Errors.
//
// In the output of pg_dump, owners and privileges of roles that don't exist are skipped.
func Run(ctx context.Context, url string, plan *migration.Plan) error {
	l := loader{plan: plan, defersConstraints: sync.OnceValue(plan.MayDeferConstraints)}
	for steps := plan.Steps; len(steps) > 0; {
		n := 1
		for n < len(steps) && !steps[n].NewSession {
			n++
		}
		if err := l.runSession(ctx, url, steps[:n]); err != nil {
			return l.withMissingFeatures(err)
		}
		steps = steps[n:]
	}
	return l.check.result()
}

// SchemaOf returns what a plan creates, for a watch of the loaded database.
func SchemaOf(plan *migration.Plan) *migrationwatch.Schema {
	var scripts []string
	for _, step := range plan.Steps {
		for _, st := range step.Statements {
			scripts = append(scripts, st.SQL)
		}
	}
	var tables []migrationwatch.VersionTable
	for _, table := range plan.VersionTables {
		tables = append(tables, migrationwatch.VersionTable(table))
	}
	return migrationwatch.NewSchema(scripts, tables)
}

// loader runs one plan.
type loader struct {
	plan *migration.Plan
	// defersConstraints is the plan's MayDeferConstraints, which reads all its statements.
	defersConstraints func() bool
	// missing has the features that the plan's warnings name.
	missing missingfeature.List
	// check is nil unless the server stands in for DSQL.
	check *dsqlCheck
}

// withMissingFeatures adds a warning for each missing feature to an error. A handler's result may have caused the
// error, and a plan that fails has no summary.
func (l *loader) withMissingFeatures(err error) error {
	for _, feature := range l.missing {
		err = fmt.Errorf("%w\n\twarning: %s", err, missingfeature.Warning(feature))
	}
	return err
}

// runSession runs steps on one new connection.
func (l *loader) runSession(ctx context.Context, url string, steps []migration.Step) error {
	s := &session{loader: l, current: steps[0].Statements[0]}
	if err := s.connect(ctx, url); err != nil {
		return fmt.Errorf("loading %s: %w", steps[0].File, err)
	}
	conn := s.conn
	defer func() { _ = conn.Close(ctx) }() // this also rolls back after an error
	if l.check == nil && isDSQL(ctx, conn) {
		l.check = new(dsqlCheck)
	}
	for i, step := range steps {
		var err error
		if l.check != nil { // it reports each file's problems, so each file has its own transaction
			warnOfQueriesOnDSQL(l.plan, step)
			err = l.check.runStep(ctx, conn, step)
		} else {
			err = s.runStep(ctx, step, i+1 < len(steps) && steps[i+1].SharesTransaction)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// session is one connection of a loader.
type session struct {
	*loader
	conn *pgconn.PgConn
	// current is the last statement that was sent.
	current migration.Statement
}

func (s *session) connect(ctx context.Context, url string) error {
	cfg, err := pgconn.ParseConfig(url)
	if err != nil {
		return err
	}
	cfg.OnNotice = func(_ *pgconn.PgConn, n *pgconn.Notice) { s.noteMissingFeature(n) }
	s.conn, err = pgconn.ConnectConfig(ctx, cfg)
	return err
}

// noteMissingFeature adds the first warning about each missing feature to the plan.
func (s *session) noteMissingFeature(n *pgconn.Notice) {
	if n.Routine != missingfeature.Routine {
		return
	}
	feature := missingfeature.FeatureOf(n.Message)
	isNew := s.missing.Add(feature)
	if isNew {
		s.plan.Warnings = append(s.plan.Warnings, fmt.Sprintf("%s:%d: %s", s.current.File, s.current.Line, missingfeature.Warning(feature)))
	}
}

func (s *session) runStatement(ctx context.Context, st migration.Statement) error {
	s.current = st
	return runStatement(ctx, s.conn, st)
}

var errNeverCommitted = errors.New("the transaction that begins here is never committed; add COMMIT after its last statement, or remove its BEGIN")

// runStep runs a step. With staysOpen it leaves its transaction to the next one.
func (s *session) runStep(ctx context.Context, step migration.Step, staysOpen bool) error {
	conn := s.conn
	first, last := step.Statements[0], step.Statements[len(step.Statements)-1]
	before, after := step.Prepare, step.Reset
	if step.Transaction && !step.SharesTransaction && !first.BeginsTransaction() {
		before = slices.Concat(before, []string{"begin"})
	}
	if err := runCommands(ctx, conn, first, before); err != nil {
		return err
	}
	begun := first // the last statement that was sent outside a transaction
	for rest := step.Statements; len(rest) > 0; {
		if conn.TxStatus() == 'I' {
			begun = rest[0]
		}
		n, err := s.runNext(ctx, step, rest)
		if err != nil {
			return err
		}
		rest = rest[n:]
	}
	if conn.TxStatus() != 'I' && !staysOpen {
		if !step.Transaction {
			return &Error{File: begun.File, Line: begun.Line, Err: errNeverCommitted}
		}
		after = slices.Concat([]string{"commit"}, after)
	}
	return runCommands(ctx, conn, last, after)
}

// runNext runs the first of a step's remaining statements, with those that share its implicit transaction.
// It returns their number.
func (s *session) runNext(ctx context.Context, step migration.Step, rest []migration.Statement) (int, error) {
	if s.conn.TxStatus() == 'I' && !step.Dump { // a dump's statements about unknown roles may fail
		if shared := implicitRun(rest); len(shared) > 0 {
			t := implicitTransaction{session: s, step: step}
			return t.runWithBlock(ctx, shared, rest[len(shared):])
		}
	}
	st := rest[0]
	err := s.runStatement(ctx, st)
	if step.Dump && s.conn.TxStatus() == 'I' && isForeign(st, err) {
		err = nil
		if strings.HasPrefix(st.SQL, setsAuthorization) { // the previous owner mustn't get the next objects
			err = s.conn.Exec(ctx, "reset session authorization").Close()
		}
	}
	if err != nil {
		return 0, errorAt(step, st, err)
	}
	return 1, nil
}

// errorAt returns the *Error for a statement that has failed.
func errorAt(step migration.Step, st migration.Statement, err error) error {
	return &Error{File: st.File, Line: lineOf(st, err), Err: err, hint: hintFor(step, st, err)}
}

// runCommands runs commands that aren't in the file. An error is reported at the statement near.
func runCommands(ctx context.Context, conn *pgconn.PgConn, near migration.Statement, commands []string) error {
	for _, command := range commands {
		if err := conn.Exec(ctx, command).Close(); err != nil {
			return &Error{File: near.File, Line: near.Line, Err: err}
		}
	}
	return nil
}

func runStatement(ctx context.Context, conn *pgconn.PgConn, st migration.Statement) error {
	if st.DataLine > 0 {
		_, err := conn.CopyFrom(ctx, strings.NewReader(st.Data), st.SQL)
		return err
	}
	return conn.Exec(ctx, st.SQL).Close()
}

// templateVariable matches ${name}, {{ name }} and psql's :'name'.
var templateVariable = regexp.MustCompile(`\$\{[\w.:-]+\}|\{\{-? *[.A-Za-z][^{}\n]*\}\}|\B:['"]\w+['"]`)

// hintFor returns what the loader can add to the server's error, or "".
func hintFor(step migration.Step, st migration.Statement, err error) string {
	refused, ok := errors.AsType[*pgconn.PgError](err)
	if ok && refused.Code == sqlstate.SyntaxError {
		if variable := templateVariable.FindString(st.SQL); variable != "" {
			return fmt.Sprintf("If %s is a variable that needs a value, %s.", variable, migration.RunTheTool(step.Tool))
		}
	}
	const undefinedDatabase = "3D000"
	if refused != nil && refused.Code == undefinedDatabase {
		return "If that is the schema's own database, give its name with --database, or in Go with simtest.Database."
	}
	if refused != nil && step.SharesTransaction && slices.Contains(needsOwnTransaction, refused.Code) {
		return step.Tool + " runs all pending migrations in one transaction, so it fails here too on a new database. " +
			"To commit each statement instead, use --migration-tool plain (in Go, simtest.Migrations)."
	}
	if step.Tool != "" {
		return "The file was read by the rules of " + step.Tool + ". If they are the cause, " + migration.RunTheTool(step.Tool) + "."
	}
	return ""
}

const setsAuthorization = "SET SESSION AUTHORIZATION "

var aboutItsServer = regexp.MustCompile(`^(` + setsAuthorization + `|SET \w+ =|GRANT |REVOKE |ALTER DEFAULT PRIVILEGES |ALTER .* OWNER TO )`)

// isForeign reports whether a statement of pg_dump has failed for a role or a setting that only the
// dumped server has.
func isForeign(st migration.Statement, err error) bool {
	refused, ok := errors.AsType[*pgconn.PgError](err)
	if !ok || !aboutItsServer.MatchString(st.SQL) {
		return false
	}
	const undefinedObject = "42704"
	return refused.Code == undefinedObject || refused.Code == sqlstate.InvalidParameterValue && strings.HasPrefix(st.SQL, setsAuthorization)
}

var lineOfData = regexp.MustCompile(`(?m)^COPY .*?, line (\d+)`)

// lineOf returns the line of the file that an error of the statement points to.
func lineOf(st migration.Statement, err error) int {
	refused, ok := errors.AsType[*pgconn.PgError](err)
	if !ok {
		return st.Line
	}
	if where := lineOfData.FindStringSubmatch(refused.Where); where != nil && st.DataLine > 0 {
		n, _ := strconv.Atoi(where[1])
		return st.DataLine + n - 1
	}
	// The position counts characters, from 1. At the end of the input it is behind the last one.
	characters := []rune(strings.TrimSpace(st.SQL))
	return st.Line + migration.LineBreaks(string(characters[:min(max(int(refused.Position)-1, 0), len(characters))]))
}
