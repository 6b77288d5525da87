package extensions

import (
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/textsearch"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// fuzzy is fuzzystrmatch without the metaphones.
func fuzzy() table {
	distance := core.Code{Fn: levenshtein}
	return table{
		"levenshtein": distance, "levenshtein_with_costs": distance, "levenshtein_less_equal": distance, "levenshtein_less_equal_with_costs": distance,
		"soundex": core.Unary(func(s string) string { return strings.TrimRight(soundex(s), "\x00") }),
		"difference": core.Binary(func(a, b string) (same int32) {
			a, b = soundex(a), soundex(b)
			for i := range len(a) {
				if a[i] == b[i] {
					same++
				}
			}
			return same
		}),
	}
}

// maxEdited is the longest text that levenshtein takes, in characters.
const maxEdited = 255

// levenshtein takes two texts, perhaps the costs of an insertion, a deletion and a substitution, and
// perhaps a limit. Beyond the limit the result is only known to be larger.
func levenshtein(_ *core.Context, args []types.Datum) (types.Datum, error) {
	a, b := []rune(args[0].(string)), []rune(args[1].(string))
	insert, remove, change := int64(1), int64(1), int64(1)
	if len(args) >= 5 {
		insert, remove, change = int64(args[2].(int32)), int64(args[3].(int32)), int64(args[4].(int32))
	}
	if len(a) == 0 || len(b) == 0 {
		return edits(int64(len(a))*remove + int64(len(b))*insert)
	}
	if max(len(a), len(b)) > maxEdited {
		return nil, sqlerr.New("22023", "levenshtein argument exceeds maximum length of %d characters", maxEdited)
	}
	row := make([]int64, len(a)+1)
	for i := range row {
		row[i] = int64(i) * remove
	}
	for _, c := range b {
		diagonal := row[0]
		row[0] += insert
		for i := range a {
			if a[i] != c {
				diagonal += change
			}
			diagonal, row[i+1] = row[i+1], min(diagonal, row[i+1]+insert, row[i]+remove)
		}
	}
	if limit, _ := args[len(args)-1].(int32); len(args)%3 == 0 && limit >= 0 && row[len(a)] > int64(limit) {
		return limit + 1, nil
	}
	return edits(row[len(a)])
}

func edits(n int64) (types.Datum, error) {
	if n != int64(int32(n)) {
		return nil, sqlerr.New("22003", "levenshtein distance out of range")
	}
	return int32(n), nil
}

func isLetter(c byte) bool { return c|0x20 >= 'a' && c|0x20 <= 'z' }

// soundex gives four bytes, which are zero for a text without letters.
func soundex(s string) string {
	digit := func(c byte) byte {
		if isLetter(c) {
			return "01230120022455012623010202"[(c|0x20)-'a']
		}
		return c
	}
	var out []byte
	for i, c := range []byte(s) {
		switch {
		case !isLetter(c):
		case out == nil:
			out = append(out, c&^0x20)
		case digit(c) != '0' && digit(c) != digit(s[i-1]):
			out = append(out, digit(c))
		}
	}
	if out == nil {
		return "\x00\x00\x00\x00"
	}
	return (string(out) + "000")[:4]
}

// unaccent takes a text, perhaps after the extension's dictionary.
func unaccent(_ *core.Context, args []types.Datum) (types.Datum, error) {
	if dictionary, ok := args[0].(types.Object); ok && dictionary.OID < catalog.FirstUserOID {
		return nil, sqlerr.Unsupported("unaccent with the dictionary " + dictionary.Name)
	}
	return textsearch.Unaccent(args[len(args)-1].(string)), nil
}
