package migration

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/internal/stmtclass"
)

var (
	beginsTransaction = re(`(?i)^(begin|start)\b`)
	endsTransaction   = re(`(?i)^(commit|end|abort|rollback)(\s+(work|transaction))?\s*;?\s*$`)
	// nonTransactional matches the statements that PostgreSQL rejects inside a transaction.
	nonTransactional = re(`(?is)^((vacuum|alter\s+system|discard\s+all|(create|drop)\s+(database|tablespace|subscription)|reindex\s+(schema|database|system))\b` +
		`|(create\s+(unique\s+)?index|drop\s+index|reindex\b.*|alter\s+table\b.*\bdetach\s+partition\b.*)\s+concurrently\b)`)
	// setsForTransaction matches SET LOCAL, and SET TRANSACTION in all its spellings.
	setsForTransaction = re(`(?i)^set (local|(session )?"?transaction(_isolation|_read_only|_deferrable)?)\b`)
	// runsAtOnce matches the statements that may have a part that transactionScoped matches, and run
	// it at once. The body of a function runs later, in its caller's transaction.
	runsAtOnce = re(`(?i)^(set|lock|select|do|create\s+((global|local)\s+)?temp(orary)?)\b`)
	// transactionScoped matches SQL whose effect ends with the transaction.
	transactionScoped = re(`(?is)^lock\b|\b(set (local|constraints)|lock table|on commit (drop|delete))\b|\bset_config ?\(.*, ?true ?\)`)
	addsEnumValue     = re(`(?is)^(alter\s+type|do)\b.*\badd\s+value\b`)
)

// fitsTransaction reports whether statements need a transaction around them and can run in one. A
// statement such as CREATE INDEX CONCURRENTLY opts the file out, unless the file has committed before it.
func fitsTransaction(statements []Statement) bool {
	return firstNonTransactional(statements) == nil && len(statements) > 1
}

// firstNonTransactional returns the first statement that would fail in a transaction around the file, or nil.
func firstNonTransactional(statements []Statement) *Statement {
	for i, st := range statements {
		if endsTransaction.MatchString(st.SQL) {
			break
		}
		if nonTransactional.MatchString(st.SQL) {
			return &statements[i]
		}
	}
	return nil
}

// refusal returns the warning about statements that haven't opted out of the tool's transaction, and can't
// run in it. It returns "" if the tool may accept them.
func (t *tool) refusal(statements []Statement) string {
	st := firstNonTransactional(statements)
	if st == nil || t.wraps == wrapsUnknown || t.wraps == wrapsSeveral && len(statements) == 1 {
		return ""
	}
	return fmt.Sprintf("%s:%d can't run in a transaction, so %s would refuse the file: %s",
		st.File, st.Line, t.name, cmp.Or(t.optOutAdvice, "give the statement a file of its own"))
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
		case !inTransaction && endsWithTransaction(st):
			return true
		}
	}
	return false
}

// endsWithTransaction reports whether the effect of a statement ends with its transaction.
func endsWithTransaction(st Statement) bool {
	if !runsAtOnce.MatchString(st.SQL) {
		return false
	}
	text := stmtclass.Tidy(st.SQL)
	return setsForTransaction.MatchString(text) || transactionScoped.MatchString(text)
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
