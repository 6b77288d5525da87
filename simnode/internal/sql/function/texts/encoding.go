package texts

import (
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/charset"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

func convert(_ *core.Context, args []types.Datum) (types.Datum, error) {
	return charset.Convert(args[0].([]byte), args[1].(string), args[2].(string))
}

func convertTo(_ *core.Context, args []types.Datum) (types.Datum, error) {
	return charset.Convert([]byte(args[0].(string)), "UTF8", args[1].(string))
}

func convertFrom(_ *core.Context, args []types.Datum) (types.Datum, error) {
	out, err := charset.Convert(args[0].([]byte), args[1].(string), "UTF8")
	return string(out), err
}

func lengthIn(_ *core.Context, args []types.Datum) (types.Datum, error) {
	e, err := charset.Named(args[1].(string), "encoding")
	if err != nil {
		return nil, err
	}
	return e.Length(args[0].([]byte))
}

// likeEscapeBytes is likeEscape with a character for each byte.
func likeEscapeBytes(c *core.Context, args []types.Datum) (types.Datum, error) {
	latin := charset.Latin1() // has all bytes, so it never fails
	pattern, _ := latin.Decode(args[0].([]byte))
	escape, _ := latin.Decode(args[1].([]byte))
	out, err := likeEscape(c, []types.Datum{string(pattern), string(escape)})
	if err != nil {
		return nil, err
	}
	return latin.Encode([]byte(out.(string)))
}
