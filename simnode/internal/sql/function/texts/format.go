package texts

import (
	"strings"
	"unicode/utf8"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// format is format().
func format(call core.Call) core.Code {
	return core.Code{Fn: func(c *core.Context, args []types.Datum) (types.Datum, error) {
		if args[0] == nil {
			return nil, nil
		}
		f := &formatter{c: c, rest: args[0].(string)}
		f.args, f.types = rest(call, args, 1)
		if err := f.run(); err != nil {
			return nil, err
		}
		return f.out.String(), nil
	}}
}

type formatter struct {
	c     *core.Context
	rest  string
	args  []types.Datum
	types []types.OID
	next  int // the argument that comes next, from 0
	out   strings.Builder
}

var errUnterminated = sqlerr.New("22023", "unterminated format() type specifier").
	WithHint("For a single \"%%\" use \"%%%%\".")

func (f *formatter) run() error {
	for {
		before, after, ok := strings.Cut(f.rest, "%")
		f.out.WriteString(before)
		if !ok {
			return nil
		}
		if strings.HasPrefix(after, "%") {
			f.out.WriteByte('%')
			f.rest = after[1:]
			continue
		}
		f.rest = after
		if err := f.specifier(); err != nil {
			return err
		}
	}
}

// specifier reads [position$][flags][width]type.
func (f *formatter) specifier() error {
	position, width, left := -1, 0, false
	n, digits := f.number()
	if digits && strings.HasPrefix(f.rest, "$") {
		f.rest = f.rest[1:]
		if position = n; n == 0 {
			return sqlerr.New("22023", "format specifies argument 0, but arguments are numbered from 1")
		}
		digits = false
	}
	if digits {
		width = n
	} else {
		for strings.HasPrefix(f.rest, "-") {
			left, f.rest = true, f.rest[1:]
		}
		var err error
		if width, err = f.width(); err != nil {
			return err
		}
	}
	if f.rest == "" {
		return errUnterminated
	}
	kind, size := utf8.DecodeRuneInString(f.rest)
	f.rest = f.rest[size:]
	if !strings.ContainsRune("sIL", kind) {
		return sqlerr.New("22023", "unrecognized format() type specifier \"%c\"", kind).WithHint("For a single \"%%\" use \"%%%%\".")
	}
	i, err := f.argument(position)
	if err != nil {
		return err
	}
	text, err := f.value(i, kind)
	if err != nil {
		return err
	}
	f.pad(text, width, left)
	return nil
}

func (f *formatter) number() (n int, digits bool) {
	for f.rest != "" && f.rest[0] >= '0' && f.rest[0] <= '9' {
		n, digits = min(n*10+int(f.rest[0]-'0'), 1<<30), true
		f.rest = f.rest[1:]
	}
	return n, digits
}

// width reads a width: a number, or * for that of an argument.
func (f *formatter) width() (int, error) {
	if !strings.HasPrefix(f.rest, "*") {
		n, _ := f.number()
		return n, nil
	}
	f.rest = f.rest[1:]
	position := -1
	if n, digits := f.number(); digits {
		if !strings.HasPrefix(f.rest, "$") {
			return 0, sqlerr.New("22023", "width argument position must be ended by \"$\"")
		}
		f.rest = f.rest[1:]
		if position = n; n == 0 {
			return 0, sqlerr.New("22023", "format specifies argument 0, but arguments are numbered from 1")
		}
	}
	i, err := f.argument(position)
	if err != nil || f.args[i] == nil {
		return 0, err
	}
	value, err := types.Cast(f.args[i], f.types[i], types.Int4, types.NoTypmod, types.Explicit, f.c.Values)
	if err != nil {
		return 0, err
	}
	return int(value.(int32)), nil
}

// argument gives the index of an argument by its position, or of the next one.
func (f *formatter) argument(position int) (int, error) {
	i := f.next
	if position > 0 {
		i = position - 1
	}
	if i >= len(f.args) {
		return 0, sqlerr.New("22023", "too few arguments for format()")
	}
	f.next = i + 1
	return i, nil
}

func (f *formatter) value(i int, kind rune) (string, error) {
	d := f.args[i]
	if d == nil {
		switch kind {
		case 'I':
			return "", sqlerr.New("22004", "null values cannot be formatted as an SQL identifier")
		case 'L':
			return "NULL", nil
		}
		return "", nil
	}
	text := types.FormatTextIn(f.types[i], d, types.Env{Location: f.c.Location, Times: f.c.Times})
	switch kind {
	case 'I':
		return catalog.QuoteIdentifierAt(f.c.Values.Version, text), nil
	case 'L':
		return quoteLiteral(text), nil
	}
	return text, nil
}

func (f *formatter) pad(text string, width int, left bool) {
	if width < 0 {
		width, left = -width, true
	}
	blanks := strings.Repeat(" ", max(width-utf8.RuneCountInString(text), 0))
	if left {
		f.out.WriteString(text + blanks)
	} else {
		f.out.WriteString(blanks + text)
	}
}

func quoteLiteral(s string) string {
	quoted := "'" + strings.ReplaceAll(s, "'", "''") + "'"
	if strings.Contains(s, `\`) {
		return "E" + strings.ReplaceAll(quoted, `\`, `\\`)
	}
	return quoted
}
