package sqlfile

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/internal/simsupport/migration"
	"github.com/anywriter/anywriter/internal/simsupport/waiver"
	"github.com/anywriter/anywriter/internal/sqlstate"
	"github.com/anywriter/anywriter/internal/stmtclass"
)

// Errors is all that keeps a schema from loading on DSQL.
type Errors struct {
	// List is in the order of the statements, and never empty.
	List []*Error
	// Unchecked counts the statements that failed only because an earlier one had created nothing.
	Unchecked int
}

// Error returns a line with the number of problems, and then each of them.
func (e *Errors) Error() string {
	lines := []string{fmt.Sprintf("the schema has %d problems on Aurora DSQL:", len(e.List))}
	if len(e.List) == 1 {
		lines[0] = "the schema has 1 problem on Aurora DSQL:"
	}
	for _, problem := range e.List {
		lines = append(lines, problem.Error())
	}
	if e.Unchecked > 0 {
		lines = append(lines, fmt.Sprintf("Statements that depend on these, and were checked only in part: %d", e.Unchecked))
	}
	return strings.Join(lines, "\n")
}

// Unwrap returns the errors of List.
func (e *Errors) Unwrap() []error {
	all := make([]error, len(e.List))
	for i := range all {
		all[i] = e.List[i]
	}
	return all
}

// isDSQL reports whether the server is the simulator in its DSQL mode. On other servers the question
// changes nothing, and only DSQL's user asks it.
func isDSQL(ctx context.Context, conn *pgconn.PgConn) bool {
	var refused *pgconn.PgError
	return conn.ParameterStatus("session_authorization") == "admin" &&
		errors.As(conn.Exec(ctx, "unlisten *").Close(), &refused) && waiver.IsID(refused.Routine)
}

// dsqlCheck loads a schema and collects its problems. A refused statement is sent again with a
// waiver, until it has no refusal left and runs. Later statements thus find what it creates.
type dsqlCheck struct {
	found Errors
	// doubtful has the words that name what the statements with problems may have failed to create.
	doubtful []string
	// failedJobs has the IDs of the jobs that are reported.
	failedJobs []string
}

// result returns the problems, or nil. c may be nil.
func (c *dsqlCheck) result() error {
	if c == nil || len(c.found.List) == 0 {
		return nil
	}
	return &c.found
}

// attempt is a statement with what the server has said about it.
type attempt struct {
	migration.Statement
	waived   []string
	problems []*Error
	// failed is set once the statement has failed with an error that no waiver lifts.
	failed, unchecked bool
	// code is the SQLSTATE of its latest error.
	code string
}

// stepCheck is the check of one step.
type stepCheck struct {
	*dsqlCheck
	conn *pgconn.PgConn
	step migration.Step
	// isSplit is set while the statements of a transaction run each in its own.
	isSplit bool
}

// runStep is session.runStep, but returns only the errors that aren't the server's.
func (c *dsqlCheck) runStep(ctx context.Context, conn *pgconn.PgConn, step migration.Step) error {
	s := stepCheck{dsqlCheck: c, conn: conn, step: step}
	if err := s.toolCommands(ctx, step.Prepare); err != nil {
		return err
	}
	all := make([]*attempt, len(step.Statements))
	for i, st := range step.Statements {
		all[i] = &attempt{Statement: st}
	}
	if step.Transaction && !all[0].BeginsTransaction() {
		all = slices.Insert(all, 0, besides(all[0], "begin"))
	}
	for len(all) > 0 {
		n := 1
		if all[0].BeginsTransaction() {
			n = slices.IndexFunc(all, func(a *attempt) bool { return stmtclass.Classify(a.SQL).EndsTx }) + 1
		}
		if n == 0 {
			all = append(all, besides(all[len(all)-1], "commit"))
			if n = len(all); !step.Transaction {
				all[0].problems = append(all[0].problems, &Error{File: all[0].File, Line: all[0].Line, Err: errNeverCommitted})
			}
		}
		if err := s.transaction(ctx, all[:n]); err != nil {
			return err
		}
		if err := s.reportFailedJobs(ctx, all[:n]); err != nil {
			return err
		}
		c.collect(all[:n])
		all = all[n:]
	}
	if conn.TxStatus() == 'T' { // after COMMIT AND CHAIN
		step.Reset = slices.Concat([]string{"commit"}, step.Reset)
	}
	return s.toolCommands(ctx, step.Reset)
}

// besides returns a command that isn't in the file, on the line of a statement.
func besides(a *attempt, sql string) *attempt {
	return &attempt{SQL: sql, File: a.File, Line: a.Line}
}

func (c *dsqlCheck) collect(attempts []*attempt) {
	for _, a := range attempts {
		slices.SortStableFunc(a.problems, func(a, b *Error) int { return cmp.Compare(a.Line, b.Line) })
		c.found.List = append(c.found.List, a.problems...)
		if a.unchecked {
			c.found.Unchecked++
		}
	}
}

// toolCommands runs the commands that stand for a tool's own work. Their problems aren't the files'.
func (s stepCheck) toolCommands(ctx context.Context, commands []string) error {
	s.dsqlCheck = new(dsqlCheck)
	for _, command := range commands {
		if _, _, err := s.run(ctx, []*attempt{{SQL: command}}); err != nil {
			return err
		}
	}
	return nil
}

// transaction checks one statement, or those from BEGIN to COMMIT. If they can't share a
// transaction, each runs in its own.
func (s stepCheck) transaction(ctx context.Context, attempts []*attempt) error {
	at, broken, err := s.run(ctx, attempts)
	if err != nil {
		return err
	}
	if broken == nil {
		s.judgeByText(attempts)
		return nil
	}
	s.isSplit = true
	var locals []*attempt // SET LOCAL, which the following statements need
	begin, commit := attempts[0], attempts[len(attempts)-1]
	for _, a := range attempts[1 : len(attempts)-1] {
		alone := []*attempt{a}
		isLocal := setLocal.MatchString(a.SQL)
		if isLocal || len(locals) > 0 {
			alone = slices.Concat([]*attempt{besides(begin, "begin")}, locals, alone, []*attempt{besides(commit, "commit")})
		}
		culprit, refused, err := s.run(ctx, alone)
		if err != nil {
			return err
		}
		if refused != nil {
			s.fail(culprit, refused)
		}
		if isLocal {
			locals = append(locals, a)
		}
	}
	if !at.failed || at.code != broken.Code { // so the cause was the transaction
		at.problems = append(at.problems, &Error{File: at.File, Line: at.Line, Err: broken, hint: s.splitAdvice(begin)})
	}
	return nil
}

var asyncWord = regexp.MustCompile(`(?i)\basync\b`)

// reportFailedJobs adds the jobs that a transaction has left as failed. Their statements succeed.
func (s stepCheck) reportFailedJobs(ctx context.Context, attempts []*attempt) error {
	i := slices.IndexFunc(attempts, func(a *attempt) bool { return asyncWord.MatchString(a.SQL) })
	if i < 0 {
		return nil
	}
	a := attempts[i]
	jobs := s.conn.ExecParams(ctx, "select job_id, object_name, details from sys.jobs where status = 'failed'", nil, nil, nil, nil).Read()
	if jobs.Err != nil {
		return &Error{File: a.File, Line: a.Line, Err: jobs.Err}
	}
	for _, job := range jobs.Rows {
		if id := string(job[0]); !slices.Contains(s.failedJobs, id) {
			s.failedJobs = append(s.failedJobs, id)
			a.problems = append(a.problems, &Error{File: a.File, Line: a.Line, Err: fmt.Errorf("the job for %s has failed: %s", job[1], job[2])})
		}
	}
	return nil
}

// judgeByText applies the rule on DDL to a transaction of which the server has seen only a part.
func (s stepCheck) judgeByText(attempts []*attempt) {
	if !slices.ContainsFunc(attempts, func(a *attempt) bool { return a.failed }) {
		return
	}
	hasDDL, hasWrites := false, false
	for _, a := range attempts {
		info := stmtclass.Classify(a.SQL)
		writes := info.DML && info.Changes || info.CopyIn
		if info.Schema && (hasDDL || hasWrites) || writes && hasDDL {
			err := errors.New("DSQL refuses this statement in its transaction\n\t" + s.splitAdvice(attempts[0]))
			a.problems = append(a.problems, &Error{File: a.File, Line: a.Line, Err: err})
			return
		}
		hasDDL, hasWrites = hasDDL || info.Schema, hasWrites || writes
	}
}

var setLocal = regexp.MustCompile(`(?i)^set\s+local\s`)

// splitAdvice says how to take a transaction apart.
func (s stepCheck) splitAdvice(begin *attempt) string {
	const rule = "A transaction may have one DDL statement, or writes within the limits. "
	tool := cmp.Or(s.step.Tool, "Its migration tool")
	switch {
	case slices.Contains(s.step.Statements, begin.Statement):
		return fmt.Sprintf("%sSplit the transaction that begins on line %d, or remove its BEGIN and COMMIT.", rule, begin.Line)
	case s.step.OptOutAdvice != "":
		return fmt.Sprintf("%s%s runs this file in one transaction: %s, or split the file.", rule, tool, s.step.OptOutAdvice)
	}
	return fmt.Sprintf("%s%s runs this file in one transaction: give each DDL statement a file of its own.", rule, tool)
}

// run sends statements, and begins again after each error, with a new waiver or without the statement.
// It gives up at an error that the transaction may have caused, and returns that with its statement.
func (s stepCheck) run(ctx context.Context, attempts []*attempt) (*attempt, *pgconn.PgError, error) {
	for i := 0; i < len(attempts); i++ {
		a := attempts[i]
		if a.failed {
			continue
		}
		sent := a.Statement
		sent.SQL = waiver.Add(a.SQL, a.waived)
		err := runStatement(ctx, s.conn, sent)
		if err == nil {
			continue
		}
		refused, ok := errors.AsType[*pgconn.PgError](err)
		if !ok {
			return nil, nil, &Error{File: a.File, Line: a.Line, Err: err}
		}
		if s.conn.TxStatus() != 'I' {
			if err := runCommands(ctx, s.conn, a.Statement, []string{"rollback"}); err != nil {
				return nil, nil, err
			}
		}
		a.code = refused.Code
		switch isRule := waiver.IsID(refused.Routine); {
		case isRule && !slices.Contains(a.waived, refused.Routine):
			s.report(a, refused)
			a.waived = append(a.waived, refused.Routine)
		case isRule: // a parameter, or a statement inside this one, which a waiver doesn't reach
			a.failed = true
		case len(attempts) > 1 && (i == 0 || slices.Contains(transactionCodes, refused.Code)):
			return a, refused, nil
		case i == len(attempts)-1: // the only statement, or COMMIT
			s.fail(a, refused)
			return nil, nil, nil
		default:
			s.fail(a, refused)
		}
		i = -1
	}
	return nil, nil, nil
}

// transactionCodes has the SQLSTATEs of DSQL's rules for transactions.
var transactionCodes = []string{sqlstate.FeatureNotSupported, sqlstate.ActiveSQLTransaction, sqlstate.ProgramLimitExceeded}

// fail gives a statement up, and reports its error unless an earlier problem explains it.
func (s stepCheck) fail(a *attempt, refused *pgconn.PgError) {
	a.failed = true
	isDenied := refused.Code == sqlstate.InsufficientPrivilege // admin is no superuser, and can't act for the role postgres
	isMistake := strings.HasPrefix(refused.Code, "42") && !isDenied
	switch {
	case s.step.Dump && (isForeign(a.Statement, refused) || isDenied && aboutItsServer.MatchString(a.SQL)):
	case slices.Contains(s.doubtful, missingName(refused)), s.isSplit && refused.Code == "23503": // the key may be deferred
		a.unchecked = true
		s.doubt(a)
	case len(a.waived) == 0 || isMistake: // else the simulator merely can't do what DSQL refuses
		s.report(a, refused)
	}
}

func (s stepCheck) report(a *attempt, refused *pgconn.PgError) {
	problem := &Error{File: a.File, Line: lineOf(a.Statement, refused), Err: refused}
	switch {
	case s.step.Dump && strings.HasPrefix(a.SQL, "SET "): // pg_dump writes its settings on DSQL too
		return
	case s.step.Dump && refused.Code == "42P01" && strings.HasPrefix(a.SQL, "CREATE FUNCTION"):
		problem.hint = "DSQL can't turn check_function_bodies off. Create the function after its tables."
	case refused.Code == sqlstate.ProgramLimitExceeded && refused.Hint == "":
		problem.hint = "Write fewer or smaller rows in one statement."
	case !waiver.IsID(refused.Routine):
		problem.hint = hintFor(s.step, a.Statement, refused)
	}
	a.problems = append(a.problems, problem)
	s.doubt(a)
}

var (
	// definedPart matches a statement up to its body: that part names what the statement defines.
	definedPart = regexp.MustCompile(`(?is)^.*?(\(|\s(as|on)\s|$)`)
	word        = regexp.MustCompile(`[\pL\d_$]+`)
	// missingObject matches the first name in a message, or that of a function, without its schema.
	missingObject = regexp.MustCompile(`^[^"(]*?"?([\pL\d_$]+)(?:"(?: |$)|\()|"[^"]*\.([^"]+)"`)
)

func (c *dsqlCheck) doubt(a *attempt) {
	c.doubtful = append(c.doubtful, word.FindAllString(strings.ToLower(definedPart.FindString(a.SQL)), -1)...)
}

// missingName returns the name of the object that an error misses, in lower case, or "". The errors
// have no field for it. A missing type doesn't count, since its column has to change in any case.
func missingName(refused *pgconn.PgError) string {
	text := refused.Message
	switch refused.Code {
	case "42P01", "42703", sqlstate.UndefinedFunction, sqlstate.InvalidSchemaName: // a relation, a column, a function, a schema
	case "42704": // another object; only a type has a position
		if refused.Position > 0 {
			return ""
		}
	case "23503": // a parent row, whose table ends the detail
		text = refused.Detail[strings.LastIndex(refused.Detail, " ")+1:]
		text = strings.TrimSuffix(text, ".")
	default:
		return ""
	}
	if name := missingObject.FindStringSubmatch(text); name != nil {
		return strings.ToLower(name[1] + name[2])
	}
	return ""
}
