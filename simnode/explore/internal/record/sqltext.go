package record

import (
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/anywriter/anywriter/internal/stmtclass"
	"github.com/anywriter/anywriter/simnode/hook"
)

// The functions in this file guess from a statement's text what it reads and writes.

var sqlToken = regexp.MustCompile(`'(?:[^']|'')*'|"(?:[^"]|"")*"|[\pL\w$]+|\S`)

// Words splits a statement into tokens, in lower case and without the quotes of identifiers.
func Words(sql string) []string {
	tokens := sqlToken.FindAllString(strings.ToLower(stmtclass.Tidy(sql)), -1)
	for i, token := range tokens {
		tokens[i] = strings.Trim(token, `"`)
	}
	return tokens
}

func bareName(table string) string { return strings.ToLower(table[strings.IndexByte(table, '.')+1:]) }

// Mentions reports whether the text of a statement names one of the tables.
func Mentions(sql string, tables ...string) bool {
	tokens := Words(sql)
	return slices.ContainsFunc(tables, func(table string) bool { return slices.Contains(tokens, bareName(table)) })
}

// Overwrites reports whether a statement sets a column to a value that doesn't depend on the column's
// current value. SET n = $1 does, and SET n = n + 1 doesn't.
func Overwrites(sql, table, column string) bool {
	tokens, column := Words(sql), strings.ToLower(column)
	if !slices.Contains(tokens, bareName(table)) {
		return false
	}
	for i := 1; i+1 < len(tokens); i++ {
		if tokens[i] == column && tokens[i+1] == "=" && (tokens[i-1] == "set" || tokens[i-1] == ",") && !usesColumn(tokens[i+2:], column) {
			return true
		}
	}
	return false
}

// usesColumn reports whether the expression at the start of tokens reads a column of the updated row.
func usesColumn(tokens []string, column string) bool {
	depth := 0
	for i, token := range tokens {
		switch {
		case token == "(":
			depth++
		case token == ")":
			depth--
		case depth < 0, token == "select", depth == 0 && slices.Contains([]string{",", ";", "where", "from", "returning"}, token):
			return false
		case token == column && !isFallback(tokens, i) && (i < 2 || tokens[i-2] != "excluded" || tokens[i-1] != "."):
			return true
		}
	}
	return false
}

// Assigns reports whether a statement has an assignment to a column, of any value.
func Assigns(sql, table, column string) bool {
	text := " " + strings.Join(Words(sql), " ") + " "
	column = strings.ToLower(column)
	return Mentions(sql, table) && (strings.Contains(text, " set "+column+" = ") || strings.Contains(text, " , "+column+" = "))
}

// isFallback reports whether the column at index i of an expression is only the value that stays if
// there is no new one, as in coalesce($1, name) and CASE WHEN $1 THEN $2 ELSE name END.
func isFallback(expression []string, i int) bool {
	start := i
	for start > 2 && expression[start-1] == "." {
		start -= 2
	}
	if expression[0] != "coalesce" && expression[0] != "case" || start == 0 || i+1 == len(expression) {
		return false
	}
	return slices.Contains([]string{", )", "else end", "then else"}, expression[start-1]+" "+expression[i+1])
}

// timeText matches a timestamp, and a Unix time of this century in seconds or finer units.
var timeText = regexp.MustCompile(`\d{4}-\d\d-\d\d[ T]\d\d:[\d:.]+|\b[12]\d{9}(?:\d{3}){0,3}(?:\.\d+)?\b`)

// WithoutTimes removes the times from a request, so that it equals its repetition.
func WithoutTimes(text string) string { return timeText.ReplaceAllString(text, "") }

// ConditionValues returns the texts and the parameters that follow a statement's first WHERE.
func ConditionValues(sql string, args []hook.Value) (values []string) {
	inCondition := false
	for _, token := range sqlToken.FindAllString(sql, -1) {
		n, _ := strconv.Atoi(token[1:])
		switch {
		case !inCondition:
			inCondition = strings.EqualFold(token, "where")
		case token[0] == '\'':
			values = append(values, strings.Clone(strings.Trim(token, "'")))
		case token[0] == '$' && n >= 1 && n <= len(args):
			values = append(values, args[n-1].Text)
		}
	}
	return values
}
