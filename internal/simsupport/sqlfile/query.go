package sqlfile

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/internal/simsupport/migration"
)

// PostgreSQL runs the statements of one query in an implicit transaction. The loader sends each statement by
// itself, so that an error has a line, and therefore opens that transaction with BEGIN.
//
// A statement that fails only in that transaction, as the use of a new enum value does, gets a second attempt
// after the statements before it are committed. The file then loads, with a warning. A savepoint keeps the
// earlier statements from running twice, which would leave gaps in their sequences.

const savepoint = "anywriter_statement"

// implicitTransaction runs statements that a tool sends in one query, outside any transaction block.
type implicitTransaction struct {
	*session
	step migration.Step
	// uncommitted has the statements that have run since BEGIN. It is empty unless the transaction is open.
	uncommitted []migration.Statement
	// hasSavepoint is set from the first statement on that takes a snapshot. SET TRANSACTION fails after a
	// savepoint, and the statements that may precede it can run twice.
	hasSavepoint bool
}

// implicitRun returns the leading statements that share an implicit transaction, or none. The transaction ends
// with the query, or before the file's own BEGIN, COMMIT or ROLLBACK.
func implicitRun(statements []migration.Statement) []migration.Statement {
	n := 0
	for n < len(statements) && statements[n].SharesQuery && !statements[n].ControlsTransaction() && (n == 0 || statements[n].ContinuesQuery) {
		n++
	}
	return statements[:n]
}

// run runs and commits the statements.
func (t *implicitTransaction) run(ctx context.Context, statements []migration.Statement) error {
	for _, st := range statements {
		if err := runCommands(ctx, t.conn, st, t.commandsBefore(st)); err != nil {
			return err
		}
		if err := t.runStatement(ctx, st); err == nil {
			t.uncommitted = append(t.uncommitted, st)
		} else if err := t.retryAlone(ctx, st, err); err != nil {
			return err
		}
	}
	return t.commit(ctx)
}

// commandsBefore returns the commands that open the transaction, and that let a statement fail by itself.
func (t *implicitTransaction) commandsBefore(st migration.Statement) (commands []string) {
	if len(t.uncommitted) == 0 {
		commands = append(commands, "begin")
	}
	if t.hasSavepoint {
		commands = append(commands, "release "+savepoint)
	}
	if t.hasSavepoint = t.hasSavepoint || !st.TakesNoSnapshot(); t.hasSavepoint {
		commands = append(commands, "savepoint "+savepoint)
	}
	return commands
}

// retryAlone commits the statements before one that has failed, and runs that one in autocommit.
func (t *implicitTransaction) retryAlone(ctx context.Context, st migration.Statement, failure error) error {
	var refused *pgconn.PgError
	if !errors.As(failure, &refused) || t.conn.IsClosed() {
		return errorAt(t.step, st, failure)
	}
	if err := t.keepEarlier(ctx, st); err != nil {
		return errorAt(t.step, st, failure)
	}
	switch err := t.runStatement(ctx, st); {
	case err == nil:
		t.warnOfRefusal(st, refused)
		return nil
	case slices.Contains(needsOwnTransaction, refused.Code):
		return errorAt(t.step, st, err)
	}
	return errorAt(t.step, st, failure) // the second attempt may only lack what has ended with the transaction
}

// needsOwnTransaction has the SQLSTATEs of statements that can't share a transaction: active_sql_transaction,
// invalid_transaction_termination, object_in_use and unsafe_new_enum_value_usage.
var needsOwnTransaction = []string{"25001", "2D000", "55006", "55P04"}

// keepEarlier undoes a failed statement, and commits those before it.
func (t *implicitTransaction) keepEarlier(ctx context.Context, failed migration.Statement) error {
	if t.hasSavepoint {
		if err := runCommands(ctx, t.conn, failed, []string{"rollback to " + savepoint}); err != nil {
			return err
		}
		if len(t.uncommitted) > 0 {
			return t.commit(ctx)
		}
	}
	if err := runCommands(ctx, t.conn, failed, []string{"rollback"}); err != nil {
		return err
	}
	return t.autocommitEach(ctx, t.end())
}

// commit ends the transaction if it is open. If a deferred trigger refuses that, each statement runs again
// in autocommit.
func (t *implicitTransaction) commit(ctx context.Context) error {
	statements := t.end()
	if len(statements) == 0 {
		return nil
	}
	failure := t.conn.Exec(ctx, "commit").Close()
	if failure == nil {
		return nil
	}
	last := statements[len(statements)-1]
	var refused *pgconn.PgError
	if !errors.As(failure, &refused) {
		return errorAt(t.step, last, failure)
	}
	var again *pgconn.PgError
	switch err := t.autocommitEach(ctx, statements); {
	case err == nil:
		t.warnOfRefusal(last, refused)
		return nil
	case errors.As(err, &again) && again.Code == refused.Code:
		return err // it has the line of the statement at fault
	}
	return errorAt(t.step, last, failure)
}

// end notes that the transaction is over, and returns its statements.
func (t *implicitTransaction) end() []migration.Statement {
	statements := t.uncommitted
	t.uncommitted = nil
	t.hasSavepoint = false
	return statements
}

func (t *implicitTransaction) autocommitEach(ctx context.Context, statements []migration.Statement) error {
	for _, st := range statements {
		if err := t.runStatement(ctx, st); err != nil {
			return errorAt(t.step, st, err)
		}
	}
	return nil
}

// warnOfRefusal warns that the tool would refuse the file, unless the file has such a warning.
func (t *implicitTransaction) warnOfRefusal(st migration.Statement, refused *pgconn.PgError) {
	t.plan.AddRefusal(t.step, st, fmt.Sprintf("%s, SQLSTATE %s", firstLine(refused.Message), refused.Code))
}

var (
	changesSchema = regexp.MustCompile(`(?i)^(create|alter|drop)\b`)
	writesRows    = regexp.MustCompile(`(?i)^(insert|update|delete)\b`)
)

// warnOfQueriesOnDSQL warns of a query that has a change of the schema beside another one, or beside a write.
// DSQL has no savepoints, so there the loader runs such statements in autocommit, and they succeed.
func warnOfQueriesOnDSQL(plan *migration.Plan, step migration.Step) {
	for rest := step.Statements; len(rest) > 0; {
		shared := implicitRun(rest)
		definitions, writes := 0, 0
		for _, st := range shared {
			if changesSchema.MatchString(st.SQL) {
				definitions++
			} else if writesRows.MatchString(st.SQL) {
				writes++
			}
			if definitions > 0 && definitions+writes > 1 {
				plan.AddRefusal(step, st, "on DSQL, a change of the schema needs a transaction of its own")
				return
			}
		}
		rest = rest[max(len(shared), 1):]
	}
}
