package texts

import (
	"strings"
	"unicode"

	"github.com/anywriter/anywriter/simnode/internal/builtin"
	"github.com/anywriter/anywriter/simnode/internal/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/types"
)

// isUTF8 reads the name of an encoding. The database has UTF8 only.
func isUTF8(name, role string) error {
	plain := strings.Map(func(c rune) rune {
		if unicode.IsLetter(c) || unicode.IsNumber(c) {
			return unicode.ToLower(c)
		}
		return -1
	}, name)
	switch {
	case plain == "utf8" || plain == "unicode":
		return nil
	case strings.HasPrefix(plain, "latin"), strings.HasPrefix(plain, "win"), strings.HasPrefix(plain, "iso"),
		strings.HasPrefix(plain, "euc"), strings.HasPrefix(plain, "koi"), plain == "sqlascii", plain == "sjis", plain == "big5":
		return sqlerr.Unsupported("the encoding " + name)
	}
	return sqlerr.New("22023", "invalid %s encoding name \"%s\"", role, name)
}

func convertTo(_ *builtin.Context, args []types.Datum) (types.Datum, error) {
	if err := isUTF8(args[1].(string), "destination"); err != nil {
		return nil, err
	}
	return []byte(args[0].(string)), nil
}

func convertFrom(_ *builtin.Context, args []types.Datum) (types.Datum, error) {
	if err := isUTF8(args[1].(string), "source"); err != nil {
		return nil, err
	}
	return types.ParseText(types.Text, types.NoTypmod, string(args[0].([]byte)))
}
