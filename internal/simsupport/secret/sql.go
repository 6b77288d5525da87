package secret

import (
	"regexp"
	"strings"

	"github.com/anywriter/anywriter/internal/stmtclass"
)

var (
	// roleCommand matches the commands with a PASSWORD clause, in which the user may have mistyped that word.
	roleCommand = regexp.MustCompile(`(?i)\b(?:create|alter)\s+(?:role|user|group)\b`)
	// passwordCarrier matches other places for a password, which IsName doesn't know: a call of a pgcrypto function, and a
	// URL, which may be cut off before its @.
	passwordCarrier = regexp.MustCompile(`(?i)crypt(?:_\w+)?"?\s*\(|\bhmac"?\s*\(|\bpostgres(?:ql)?://`)
	// quotation matches from the first quote of a message to its last, or to the place where it was shortened.
	quotation = regexp.MustCompile(`(?s)"(.*)["…]`)
)

// HideInSQL replaces the passwords and other secrets in a text of SQL, which may be wrong or may break off.
//
// If the text names a secret anywhere, all its strings are replaced. A string's position doesn't show whether it is the
// secret, which may be an argument of format, a value of an INSERT, or a part of a function's body.
func HideInSQL(sql string) string {
	isRoleCommand := roleCommand.MatchString(sql)
	if !isRoleCommand && !IsName(sql) && !passwordCarrier.MatchString(sql) {
		return HideFormats(sql)
	}
	var spans []Span
	followsPassword := false
	for from := 0; from < len(sql); {
		kind, size := stmtclass.Scan(sql[from:])
		token := sql[from : from+size]
		lacksQuotes := isRoleCommand && followsPassword && kind != stmtclass.Symbol && !strings.EqualFold(token, "null")
		if mayHoldSecret(kind, token) || lacksQuotes && kind != stmtclass.Blank {
			spans = append(spans, Span{From: from, To: from + size})
		}
		if kind != stmtclass.Blank {
			followsPassword = strings.EqualFold(token, "password")
		}
		from += size
	}
	return hideSpans(sql, spans)
}

// mayHoldSecret reports whether a token is a string, or a comment that contains ', = or @.
func mayHoldSecret(kind stmtclass.Lexeme, token string) bool {
	return kind == stmtclass.Literal && strings.ContainsAny(token, `'"$`) || kind == stmtclass.Blank && strings.ContainsAny(token, "'=@")
}

// HideInError replaces the quoted part of an error's message, if that part may be a secret from the statement sql.
func HideInError(message, sql string) string {
	shown := HideInSQL(sql)
	if quoted := quotation.FindStringSubmatchIndex(message); shown != sql && quoted != nil {
		if from, to := quoted[2], quoted[3]; !strings.Contains(shown, message[from:to]) {
			message = hideSpans(message, []Span{{From: from, To: to}})
		}
	}
	return HideFormats(message)
}
