package storedsql

import (
	"cmp"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/sql/query/analyze"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
)

// RewriteColumns replaces each column in a stored expression by the SQL that change returns.
func RewriteColumns(c analyze.Context, text string, change func(*ast.ColumnRef) string) (string, error) {
	refs, err := ColumnRefs(c, text)
	if err != nil {
		return "", err
	}
	slices.SortFunc(refs, func(a, b *ast.ColumnRef) int { return cmp.Compare(b.Position(), a.Position()) })
	chars := []rune(text)
	for _, r := range refs {
		from := int(r.Position()) - exprOffset - 1
		if from < 0 || from >= len(chars) {
			continue
		}
		to := from + nameLength(chars[from:])
		for to < len(chars) && chars[to] == '.' {
			to += 1 + nameLength(chars[to+1:])
		}
		name := []rune(change(r))
		chars = slices.Concat(chars[:from], name, chars[to:])
	}
	return string(chars), nil
}

// nameLength gives the length of the identifier or string that a text begins with.
func nameLength(text []rune) int {
	if text[0] != '"' && text[0] != '\'' {
		end := slices.IndexFunc(text, func(r rune) bool {
			return !(r == '_' || r == '$' || r >= '0' && r <= '9' || r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= 0x80)
		})
		if end < 0 {
			return len(text)
		}
		return end
	}
	for i := 1; i < len(text); i++ {
		if text[i] != text[0] {
			continue
		}
		if i+1 < len(text) && text[i+1] == text[0] {
			i++
			continue
		}
		return i + 1
	}
	return len(text)
}

// ColumnRefs finds the columns that a stored expression names.
func ColumnRefs(c analyze.Context, text string) ([]*ast.ColumnRef, error) {
	e, err := analyze.ParseExpr(c, text)
	if err != nil {
		return nil, err
	}
	var out []*ast.ColumnRef
	var walk func(e ast.Expr)
	walk = func(e ast.Expr) {
		if r, ok := e.(*ast.ColumnRef); ok {
			out = append(out, r)
		}
		for _, child := range ast.Children(e) {
			if child != nil {
				walk(child)
			}
		}
	}
	walk(e)
	return out, nil
}
