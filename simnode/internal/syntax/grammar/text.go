package grammar

import (
	"errors"
	"strings"
	"unicode/utf8"

	pgquery "github.com/pganalyze/pg_query_go/v6"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
)

// maxTextBytes bounds a query string: the grammar's tree takes some hundred
// times the size of its text, and an INSERT of 1 MiB is far beyond what tests
// send. PostgreSQL itself stops at 1 GiB.
const maxTextBytes = 16 << 20

// grammarError is what either build of the grammar reports about a text.
type grammarError struct {
	message  string
	position int // 1-based, in characters, 0 if unknown
}

func (e *grammarError) Error() string { return e.message }

func checkText(text string) error {
	if len(text) > maxTextBytes {
		return sqlerr.New("54000", "query string of %d bytes is longer than the %d bytes that the simulated cluster takes", len(text), maxTextBytes)
	}
	if strings.Contains(text, "\x00") {
		return sqlerr.New("22021", "invalid byte sequence for encoding \"UTF8\": 0x00")
	}
	if !utf8.ValidString(text) {
		return sqlerr.New("22021", "invalid byte sequence for encoding \"UTF8\"")
	}
	return nil
}

func textError(err error) *sqlerr.Error {
	e, ok := errors.AsType[*grammarError](err)
	if !ok {
		// The tree did not survive its transport: too deeply nested for it.
		return sqlerr.New("54001", "stack depth limit exceeded")
	}
	return sqlerr.New(codeOf(e.message), "%s", e.message).At(int32(max(e.position, 0)))
}

// codeOf gives the SQLSTATE of a message of the grammar. The two builds report
// the message only; nearly all of them are syntax errors.
func codeOf(message string) string {
	switch {
	case strings.Contains(message, "Unicode"):
		return "22025"
	case strings.Contains(message, "stack depth limit"):
		return "54001"
	case strings.Contains(message, "not supported"), strings.Contains(message, "not yet implemented"):
		return "0A000"
	case strings.HasPrefix(message, "out of memory"):
		return "53200"
	case strings.Contains(message, "unsafe use of string constant"), strings.Contains(message, "unsafe use of \\'"):
		return "22P06"
	default:
		return "42601"
	}
}

// Parse returns the tree of a query string, read with the keywords of version v. The error is a
// *sqlerr.Error. Safe for concurrent use.
func Parse(text string, v pgdata.Version) (*pgquery.ParseResult, error) {
	if err := checkText(text); err != nil {
		return nil, err
	}
	if err := checkDepth(text); err != nil {
		return nil, err
	}
	tree, err := parseAs(text, v)
	if err != nil && v >= pgdata.V18 {
		tree, err = parseAs18(text, v, err)
	}
	if err != nil {
		return nil, withVersionHint(textError(err), text, v)
	}
	return tree, nil
}
