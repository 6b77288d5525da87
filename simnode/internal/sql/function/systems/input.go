package systems

import (
	"errors"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

func inputChecks() map[string]core.Code {
	return map[string]core.Code{"pg_input_is_valid": {Fn: inputIsValid}}
}

func inputIsValid(c *core.Context, args []types.Datum) (types.Datum, error) {
	t, err := describeType(c, args[1].(string))
	if err != nil {
		return nil, sqlerr.Unplaced(err)
	}
	_, err = types.ParseTextIn(t.Type, t.TypMod, args[0].(string), c.Values)
	if e, ok := errors.AsType[*sqlerr.Error](err); ok && !e.IsOfCheck {
		switch e.Code[:2] {
		case "22", "23", "3F", "42": // bad data, a domain's constraint, an unknown name, bad syntax
			return false, nil
		}
	}
	return err == nil, err
}

// describeType resolves a type's name with its modifier. Only such a name fits both forms of a cast.
func describeType(c *core.Context, name string) (core.Expression, error) {
	switch {
	case c.Describe == nil:
		return core.Expression{}, sqlerr.Unsupported("function pg_input_is_valid here")
	case strings.TrimSpace(name) == "":
		return core.Expression{}, sqlerr.New("42601", "invalid type name \"%s\"", name)
	}
	if _, err := c.Describe(core.Kept{SQL: "CAST(NULL AS " + name + "\n)"}); err != nil {
		return core.Expression{}, err
	}
	return c.Describe(core.Kept{SQL: "NULL::" + name})
}
