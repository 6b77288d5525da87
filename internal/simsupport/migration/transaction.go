package migration

import (
	"fmt"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/internal/stmtclass"
)

var (
	beginsTransaction   = re(`(?i)^(begin|start)\b`)
	endsTransaction     = re(`(?i)^(commit|end|abort|rollback)(\s+(work|transaction))?\s*;?\s*$`)
	controlsTransaction = re(`(?i)^(begin|start|commit|end|abort|rollback|savepoint|release|prepare\s+transaction)\b`)
	// finishesTransaction also matches the forms of endsTransaction with AND CHAIN, and ROLLBACK TO.
	finishesTransaction  = re(`(?i)^(commit|end|abort|rollback|prepare\s+transaction)\b`)
	rollsBack            = re(`(?i)^(abort|rollback)\b`)
	rollsBackToSavepoint = re(`(?i)^rollback( work| transaction)? to\b`)
	chainsTransaction    = re(`(?i)\band chain$`)
	// mayBeNonTransactional matches the first word of each statement that nonTransactional matches.
	mayBeNonTransactional = re(`(?i)^(alter|cluster|create|discard|drop|reindex|vacuum)\b`)
	// nonTransactional matches the tidy statements that PostgreSQL rejects inside a transaction.
	nonTransactional = re(`(?is)^((vacuum|alter system|discard all|(create|drop) (database|tablespace|subscription))\b` +
		`|(create (unique )?index|drop index|alter table\b.*\bdetach partition\b.*) concurrently\b` +
		`|reindex ?(\([^)]*\) ?)?(schema|database|system|\w+ concurrently)\b|reindex ?\([^)]*\bconcurrently( '?(true|on|1)'?)? ?[,)]` +
		`|cluster( verbose)?$|alter database \S+ set tablespace\b)`)
	// setsForTransaction matches SET LOCAL, and SET TRANSACTION in all its spellings.
	setsForTransaction = re(`(?i)^set (local|(session )?"?transaction(_isolation|_read_only|_deferrable)?)\b`)
	// runsAtOnce matches the statements that may have a part that transactionScoped matches, and run
	// it at once. The body of a function runs later, in its caller's transaction.
	runsAtOnce = re(`(?i)^(set|lock|select|do|create\s+((global|local)\s+)?temp(orary)?)\b`)
	// setsLocal matches SET LOCAL, and the call of set_config that equals it.
	setsLocal = re(`(?is)\bset local\b|\bset_config ?\(.*, ?true ?\)`)
	// transactionScoped matches SQL whose effect ends with the transaction.
	transactionScoped = re(`(?is)^lock\b|\b(set constraints|lock table|on commit (drop|delete))\b|` + setsLocal.String())
	addsEnumValue     = re(`(?is)^(alter\s+type|do)\b.*\badd\s+value\b`)
)

// fitsTransaction reports whether statements need a transaction around them and can run in one. A
// statement such as CREATE INDEX CONCURRENTLY opts the file out, unless the file has committed before it.
func fitsTransaction(statements []Statement) bool {
	return firstNonTransactional(statements) == nil && len(statements) > 1
}

// shareTransaction puts neighbouring steps into one transaction. A step that can't run in one stays apart, and
// has its warning.
func shareTransaction(steps []Step) {
	fits := func(step Step) bool { return !step.Dump && firstNonTransactional(step.Statements) == nil }
	for i := 1; i < len(steps); i++ {
		if fits(steps[i-1]) && fits(steps[i]) {
			steps[i-1].Transaction, steps[i].Transaction, steps[i].SharesTransaction = true, true, true
		}
	}
}

// firstNonTransactional returns the first statement that would fail in a transaction around the file, or nil.
func firstNonTransactional(statements []Statement) *Statement {
	for i, st := range statements {
		if endsTransaction.MatchString(st.SQL) {
			break
		}
		if isNonTransactional(st) {
			return &statements[i]
		}
	}
	return nil
}

func isNonTransactional(st Statement) bool {
	return mayBeNonTransactional.MatchString(st.SQL) && nonTransactional.MatchString(stmtclass.Tidy(st.SQL))
}

// refusal returns the warning about a statement that can't run in the tool's transaction, or in the query that
// the tool sends it in. It returns "" if the tool may accept the statements.
func (t *tool) refusal(statements []Statement, optedOut bool) string {
	if t.wraps == wrapsUnknown {
		return ""
	}
	if i := slices.IndexFunc(statements, func(st Statement) bool { return st.SharesQuery && isNonTransactional(st) }); i >= 0 {
		return fmt.Sprintf("%s:%d can't run in a transaction or in one query with other statements, so %s would refuse the file: %s",
			statements[i].File, statements[i].Line, t.name, t.sharedQueryAdvice())
	}
	if st := firstNonTransactional(statements); st != nil && t.wraps == wrapsAll && !optedOut {
		return fmt.Sprintf("%s:%d can't run in a transaction, so %s would refuse the file: %s", st.File, st.Line, t.name, t.optOutAdvice)
	}
	return ""
}

// commitRefusal returns the warning about a file that leaves its tool no transaction to commit, or "".
func (t *tool) commitRefusal(statements []Statement, optedOut bool) string {
	if !t.needsOpenTransaction || optedOut {
		return ""
	}
	for _, st := range slices.Backward(statements) {
		if st.BeginsTransaction() {
			break
		}
		if st.EndsTransaction() && !chainsTransaction.MatchString(stmtclass.Tidy(st.SQL)) {
			return fmt.Sprintf("%s:%d ends the transaction around the file, so %s would refuse the file: remove the file's own BEGIN and COMMIT, or %s",
				st.File, st.Line, t.name, t.optOutAdvice)
		}
	}
	return ""
}

func queryRefusal(st Statement, reason, toolName, advice string) string {
	return fmt.Sprintf("%s:%d fails in one query with the statements before it (%s), so %s would refuse the file: %s", st.File, st.Line, reason, toolName, advice)
}

// sharedQueryAdvice says how a statement gets a query of its own, outside any transaction.
func (t *tool) sharedQueryAdvice() string {
	const ownFile = "give the statement a file of its own"
	switch {
	case t.wraps == wrapsNone:
		return ownFile
	case t.sends == sendsSectionsInTransaction, t.sends == sendsPieces: // the advice also separates the statements
		return t.optOutAdvice
	}
	return ownFile + ", and there " + t.optOutAdvice
}

// needsTransaction reports whether a statement outside the script's own BEGIN and COMMIT has no
// effect, or fails, without a transaction.
func needsTransaction(statements []Statement) bool {
	inTransaction := false
	for _, st := range statements {
		switch {
		case st.BeginsTransaction():
			inTransaction = true
		case endsTransaction.MatchString(st.SQL):
			inTransaction = false
		case !inTransaction && st.IsTransactionScoped():
			return true
		}
	}
	return false
}

// transactionSetting returns "SET LOCAL" or "SET TRANSACTION" if a statement is one of those, or else "".
func transactionSetting(st Statement) string {
	if !runsAtOnce.MatchString(st.SQL) {
		return ""
	}
	switch match := setsForTransaction.FindStringSubmatch(stmtclass.Tidy(st.SQL)); {
	case match == nil:
		return ""
	case strings.EqualFold(match[1], "local"):
		return "SET LOCAL"
	}
	return "SET TRANSACTION"
}

// toleratesTransaction reports whether statements that may be a plain script can be given a
// transaction. A new enum value can't be used before it is committed.
func toleratesTransaction(statements []Statement) bool {
	return !slices.ContainsFunc(statements, func(st Statement) bool { return addsEnumValue.MatchString(st.SQL) }) || needsTransaction(statements)
}
