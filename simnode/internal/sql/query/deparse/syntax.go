package deparse

import (
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// syntax writes a function in the words that the SQL standard has for it. It is false for
// one that has none.
func (w *writer) syntax(e *tree.Call) bool {
	a := e.Args
	switch {
	case e.Fn.Name == "timezone" && len(a) == 2:
		w.put("(")
		w.operand(a[1], false, e)
		w.put(" AT TIME ZONE ")
		w.operand(a[0], false, e)
		w.put(")")
	case e.Fn.Name == "extract" && len(a) == 2:
		field, ok := a[0].(*tree.Const)
		if !ok {
			return false
		}
		w.put("EXTRACT(", types.FormatText(types.Text, field.Value, nil), " FROM ")
		w.expr(a[1], false)
		w.put(")")
	case e.Fn.Name == "position" && len(a) == 2:
		w.words("POSITION((", a[1], ") IN (", a[0], "))")
	case e.Fn.Name == "substring" && a[1].Type() == types.Text:
		if len(a) == 2 {
			return false
		}
		w.words("SUBSTRING(", a[0], " SIMILAR ", a[1], " ESCAPE ", a[2], ")")
	case e.Fn.Name == "substring" && len(a) == 2:
		w.words("SUBSTRING(", a[0], " FROM ", a[1], ")")
	case e.Fn.Name == "substring" && len(a) == 3:
		w.words("SUBSTRING(", a[0], " FROM ", a[1], " FOR ", a[2], ")")
	case e.Fn.Name == "overlay" && len(a) == 3:
		w.words("OVERLAY(", a[0], " PLACING ", a[1], " FROM ", a[2], ")")
	case e.Fn.Name == "overlay" && len(a) == 4:
		w.words("OVERLAY(", a[0], " PLACING ", a[1], " FROM ", a[2], " FOR ", a[3], ")")
	case e.Fn.Name == "overlaps":
		w.words("((", a[0], ", ", a[1], ") OVERLAPS (", a[2], ", ", a[3], "))")
	case e.Fn.Name == "is_normalized":
		w.put("(")
		w.operand(a[0], false, e)
		w.put(" IS", normalForm(" ", e), " NORMALIZED)")
	case e.Fn.Name == "normalize":
		w.words("NORMALIZE(", a[0], normalForm(", ", e), ")")
	case e.Fn.Name == "system_user":
		w.put("SYSTEM_USER")
	case e.Fn.Name == "pg_collation_for":
		w.words("COLLATION FOR (", a[0], ")")
	default:
		return w.trim(e)
	}
	return true
}

// normalForm returns the Unicode normal form that a call names, after a separator; "" if it names none.
func normalForm(separator string, e *tree.Call) string {
	form, ok := e.Args[1].(*tree.Const)
	if !ok || len(e.Written) == 1 {
		return ""
	}
	return separator + types.FormatText(types.Text, form.Value, nil)
}

func (w *writer) trim(e *tree.Call) bool {
	side, ok := map[string]string{"btrim": "BOTH", "ltrim": "LEADING", "rtrim": "TRAILING"}[e.Fn.Name]
	if !ok {
		return false
	}
	w.put("TRIM(", side)
	if len(e.Args) == 2 {
		w.put(" ")
		w.expr(e.Args[1], false)
	}
	w.words(" FROM ", e.Args[0], ")")
	return true
}

// words writes texts and expressions in turn.
func (w *writer) words(parts ...any) {
	for _, p := range parts {
		if s, ok := p.(string); ok {
			w.put(s)
			continue
		}
		w.expr(p.(tree.Expr), false)
	}
}
