package routine

import (
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/syntax/plpgsql"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

func (a *activation) raise(s *plpgsql.Raise) error {
	if s.Again {
		if len(a.handled) == 0 {
			return sqlerr.New("0Z002", "RAISE without parameters cannot be used outside an exception handler")
		}
		return &thrown{a.handled[len(a.handled)-1]}
	}
	e := &sqlerr.Error{Severity: "ERROR"}
	message := ""
	if s.Condition != nil {
		e.Code, message = s.Condition.Code, s.Condition.Code
		if s.Condition.Name != "" {
			e.Code, message = plpgsql.Codes(s.Condition.Name)[0], s.Condition.Name
		}
	}
	if s.Format != nil {
		var err error
		if message, err = a.format(*s.Format, s.Args); err != nil {
			return err
		}
	}
	e.Message = message
	if err := a.raiseOptions(e, s); err != nil {
		return err
	}
	if s.Level != "EXCEPTION" {
		return a.tell(e, s.Level)
	}
	if e.Code == "" {
		e.Code = "P0001"
	}
	if e.Message == "" && s.Format == nil {
		e.Message = e.Code
	}
	return e
}

// tell sends a message that is no error.
func (a *activation) tell(e *sqlerr.Error, level string) error {
	if e.Severity = level; e.Code == "" {
		e.Code = "00000"
		if level == "WARNING" {
			e.Code = "01000"
		}
	}
	e.Where = a.runner.context()
	if a.env.Notice != nil && a.wanted(level) {
		a.env.Notice(e)
	}
	return nil
}

// messageLevels are those of client_min_messages, the least important first.
var messageLevels = []string{"DEBUG", "LOG", "NOTICE", "WARNING", "ERROR"}

// wanted reports whether the client takes messages of a level.
func (a *activation) wanted(level string) bool {
	least := "notice"
	if a.env.Setting != nil {
		if set, ok := a.env.Setting("client_min_messages"); ok {
			least = strings.TrimRight(set, "12345")
		}
	}
	return level == "INFO" || slices.Index(messageLevels, level) >= slices.Index(messageLevels, strings.ToUpper(least))
}

// format puts the arguments where the percent signs are.
func (a *activation) format(format string, args []*plpgsql.Expr) (string, error) {
	var b strings.Builder
	for i := 0; i < len(format); i++ {
		switch {
		case format[i] != '%':
			b.WriteByte(format[i])
		case i+1 < len(format) && format[i+1] == '%':
			b.WriteByte('%')
			i++
		default:
			text, err := a.text(args[0])
			if err != nil {
				return "", err
			}
			args = args[1:]
			if text == nil {
				b.WriteString("<NULL>")
			} else {
				b.WriteString(*text)
			}
		}
	}
	return b.String(), nil
}

func (a *activation) raiseOptions(e *sqlerr.Error, s *plpgsql.Raise) error {
	seen := map[string]bool{"message": s.Format != nil, "errcode": s.Condition != nil}
	for _, o := range s.Options {
		if seen[o.Name] {
			return sqlerr.New("42601", "RAISE option already specified: %s", strings.ToUpper(o.Name))
		}
		seen[o.Name] = true
		text, err := a.text(o.Value)
		if err != nil {
			return err
		}
		if text == nil {
			return sqlerr.New("22004", "RAISE statement option cannot be null")
		}
		switch o.Name {
		case "errcode":
			if e.Code = *text; !isSQLState(*text) {
				codes := plpgsql.Codes(*text)
				if codes == nil {
					return sqlerr.New("42704", "unrecognized exception condition \"%s\"", *text)
				}
				e.Code = codes[0]
			}
			if e.Message == "" && s.Format == nil {
				e.Message = *text
			}
		default:
			*raiseField(e, o.Name) = *text
		}
	}
	return nil
}

func isSQLState(s string) bool {
	return len(s) == 5 && strings.Trim(s, "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZ") == ""
}

func raiseField(e *sqlerr.Error, name string) *string {
	switch name {
	case "message":
		return &e.Message
	case "detail":
		return &e.Detail
	case "hint":
		return &e.Hint
	case "column":
		return &e.Column
	case "constraint":
		return &e.Constraint
	case "datatype":
		return &e.DataType
	case "table":
		return &e.Table
	default:
		return &e.Schema
	}
}

func (a *activation) assert(s *plpgsql.Assert) error {
	ok, err := a.condition(s.Cond)
	if err != nil || ok {
		return err
	}
	message := "assertion failed"
	if s.Message != nil {
		text, err := a.text(s.Message)
		if err != nil {
			return err
		}
		if text != nil {
			message = *text
		}
	}
	return sqlerr.New("P0004", "%s", message)
}

func (a *activation) diagnostics(s *plpgsql.Diagnostics) error {
	var e *sqlerr.Error
	if s.Stacked {
		if len(a.handled) == 0 {
			return sqlerr.New("0Z002", "GET STACKED DIAGNOSTICS cannot be used outside an exception handler")
		}
		e = a.handled[len(a.handled)-1]
	}
	for i := range s.Items {
		d, from := a.diagnostic(s.Items[i].Name, e)
		if err := a.assign(&s.Items[i].Target, d, from); err != nil {
			return err
		}
	}
	return nil
}

func (a *activation) diagnostic(name string, e *sqlerr.Error) (types.Datum, types.OID) {
	switch name {
	case "row_count":
		return a.rowCount, types.Int8
	case "pg_routine_oid":
		return a.fn.OID, types.OidOID
	case "result_oid":
		return uint32(0), types.OidOID
	case "pg_context":
		return a.runner.context(), types.Text
	case "returned_sqlstate":
		return e.Code, types.Text
	case "message_text":
		return e.Message, types.Text
	case "pg_exception_detail":
		return e.Detail, types.Text
	case "pg_exception_hint":
		return e.Hint, types.Text
	case "pg_exception_context":
		return e.Where, types.Text
	}
	names := []string{"column_name", "constraint_name", "pg_datatype_name", "table_name", "schema_name"}
	fields := []string{e.Column, e.Constraint, e.DataType, e.Table, e.Schema}
	return fields[slices.Index(names, name)], types.Text
}
