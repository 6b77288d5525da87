package texts

import (
	"strconv"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// overlay replaces characters from a place on: as many as the new ones, or a number.
func overlay(_ *core.Context, args []types.Datum) (types.Datum, error) {
	text, insert, from := []rune(args[0].(string)), args[1].(string), int64(args[2].(int32))
	count := int64(utf8.RuneCountInString(insert))
	if len(args) > 3 {
		count = int64(args[3].(int32))
	}
	if from <= 0 {
		return nil, sqlerr.New("22011", "negative substring length not allowed")
	}
	if from+count > 1<<31-1 {
		return nil, sqlerr.New("22003", "integer out of range")
	}
	size := int64(len(text))
	head := text[:min(from-1, size)]
	return string(head) + insert + string(text[min(max(from-1+count, 0), size):]), nil
}

// quoted is quote_literal, or quote_nullable if null says what stands for NULL.
func quoted(null types.Datum) core.Code {
	return core.Code{Bind: func(call core.Call) core.Code {
		return core.Code{Fn: func(c *core.Context, args []types.Datum) (types.Datum, error) {
			if args[0] == nil {
				return null, nil
			}
			text, err := types.Cast(args[0], call.Args[0], types.Text, types.NoTypmod, types.Explicit, c.Values)
			if err != nil {
				return nil, err
			}
			return quoteLiteral(text.(string)), nil
		}}
	}}
}

func quoteIdent(c *core.Context, args []types.Datum) (types.Datum, error) {
	return catalog.QuoteIdentifierAt(c.Values.Version, args[0].(string)), nil
}

// unistr reads \XXXX, \+XXXXXX, \uXXXX, \UXXXXXXXX and \\.
func unistr(_ *core.Context, args []types.Datum) (types.Datum, error) {
	rest := args[0].(string)
	var out strings.Builder
	for {
		before, after, ok := strings.Cut(rest, `\`)
		out.WriteString(before)
		if !ok {
			return out.String(), nil
		}
		if strings.HasPrefix(after, `\`) {
			out.WriteByte('\\')
			rest = after[1:]
			continue
		}
		skip, digits := 0, 4
		if after != "" {
			switch after[0] {
			case '+':
				skip, digits = 1, 6
			case 'u':
				skip = 1
			case 'U':
				skip, digits = 1, 8
			}
		}
		code := uint64(0)
		err := strconv.ErrSyntax
		if len(after) >= skip+digits {
			code, err = strconv.ParseUint(after[skip:skip+digits], 16, 32)
		}
		if err != nil {
			return nil, sqlerr.New("42601", "invalid Unicode escape").
				WithHint(`Unicode escapes must be \XXXX, \+XXXXXX, \uXXXX, or \UXXXXXXXX.`)
		}
		if code > utf8.MaxRune || !utf8.ValidRune(rune(code)) {
			return nil, sqlerr.New("22023", "invalid Unicode code point: %04X", code)
		}
		out.WriteRune(rune(code))
		rest = after[skip+digits:]
	}
}

func normalForm(name string) (norm.Form, error) {
	switch strings.ToUpper(name) {
	case "NFC":
		return norm.NFC, nil
	case "NFD":
		return norm.NFD, nil
	case "NFKC":
		return norm.NFKC, nil
	case "NFKD":
		return norm.NFKD, nil
	}
	return 0, sqlerr.New("22023", "invalid normalization form: %s", name)
}

func normalize(_ *core.Context, args []types.Datum) (types.Datum, error) {
	form, err := normalForm(args[1].(string))
	if err != nil {
		return nil, err
	}
	return form.String(args[0].(string)), nil
}

func isNormalized(_ *core.Context, args []types.Datum) (types.Datum, error) {
	form, err := normalForm(args[1].(string))
	if err != nil {
		return nil, err
	}
	return form.IsNormalString(args[0].(string)), nil
}

// byBytes is an operator such as ~<~, which knows no collation.
func byBytes(holds func(order int) bool) core.Code {
	return core.Code{Fn: func(_ *core.Context, args []types.Datum) (types.Datum, error) {
		return holds(strings.Compare(args[0].(string), args[1].(string))), nil
	}}
}

func misc() map[string]core.Code {
	return map[string]core.Code{
		"text_concat": {Bind: concat}, "text_concat_ws": {Bind: concatWith},
		"text_format": {Bind: format}, "text_format_nv": {Bind: format},
		"similar_to_escape_1": {Fn: similar}, "similar_to_escape_2": {Fn: similar}, "similar_escape": {Fn: similar},
		"pg_convert_to": {Fn: convertTo}, "pg_convert_from": {Fn: convertFrom}, "pg_convert": {Fn: convert},
		"length_in_encoding": {Fn: lengthIn}, "like_escape_bytea": {Fn: likeEscapeBytes},
		"like_escape": {Fn: likeEscape}, "substring": {Fn: similarSubstring},
		"textoverlay": {Fn: overlay}, "textoverlay_no_len": {Fn: overlay},
		"quote_nullable": quoted("NULL"), "quote_literal": quoted(nil), "quote_ident": {Fn: quoteIdent},
		"unistr": {Fn: unistr}, "unicode_normalize_func": {Fn: normalize}, "unicode_is_normalized": {Fn: isNormalized},
		"parse_ident":     {Fn: parseIdent},
		"text_pattern_lt": byBytes(func(o int) bool { return o < 0 }), "text_pattern_le": byBytes(func(o int) bool { return o <= 0 }),
		"text_pattern_gt": byBytes(func(o int) bool { return o > 0 }), "text_pattern_ge": byBytes(func(o int) bool { return o >= 0 }),
	}
}
