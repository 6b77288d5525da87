package tidy

import (
	"go/ast"
	"go/types"
	"slices"
	"strings"
	"unicode"
)

// textSearches are the functions with which code looks for words in a text, or prepares for that.
var textSearches = []string{
	"strings.Contains", "strings.HasPrefix", "strings.HasSuffix", "strings.Index", "strings.Count",
	"strings.ToLower", "strings.ToUpper", "strings.Fields",
}

// Substrings finds code of the client that searches a statement's text for words. Such a search
// also matches longer names, strings and comments. A statement is recognised by the name of its
// variable or field: sql, query, or one that ends in SQL.
func Substrings(files []*File) []Finding {
	var out []Finding
	for _, f := range files {
		if f.Test || !inClient(f.Package) || f.Package == "internal/stmtclass" {
			continue
		}
		for n := range ast.Preorder(f.Syntax) {
			if call, ok := n.(*ast.CallExpr); ok && searchesStatement(call) {
				out = append(out, f.finding(n.Pos(), "substring", "%s: facts about a statement come from stmtclass", types.ExprString(call)))
			}
		}
	}
	return out
}

func searchesStatement(call *ast.CallExpr) bool {
	if !slices.Contains(textSearches, types.ExprString(call.Fun)) {
		return false
	}
	if sought, ok := call.Args[len(call.Args)-1].(*ast.BasicLit); ok && !strings.ContainsFunc(sought.Value, unicode.IsLetter) {
		return false // a search for punctuation may spare the lexer its work
	}
	text := call.Args[0]
	if field, ok := text.(*ast.SelectorExpr); ok {
		text = field.Sel
	}
	name, ok := text.(*ast.Ident)
	return ok && (name.Name == "sql" || name.Name == "query" || strings.HasSuffix(name.Name, "SQL"))
}
