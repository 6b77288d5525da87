package tidy

import (
	"go/ast"
	"go/token"
	"regexp"
	"strconv"
)

// invertedClause matches a clause that begins with its predicate, such as "allowed" followed by "are".
// The same words within a clause are plain English: "the limit that is allowed is 5".
var invertedClause = regexp.MustCompile(
	`(?i)(?:^|[,;:.(])\s*((?:accepted|allowed|expected|known|needed|permitted|possible|required|supported|valid)\s+(?:is|are))\b`)

// WordOrder finds messages that introduce the accepted values with an inverted clause. Go's library
// writes "lag must not be negative, got %v" or "unknown mode %q: want a or b".
func WordOrder(files []*File) []Finding {
	var out []Finding
	for _, f := range files {
		if f.Test {
			continue
		}
		ast.Inspect(f.Syntax, func(n ast.Node) bool {
			text, ok := literalText(n)
			if match := invertedClause.FindStringSubmatch(text); match != nil {
				out = append(out, f.finding(n.Pos(), "wordorder", `%q: write "must be …, got …" or "want …"`, match[1]))
			}
			return !ok
		})
	}
	return out
}

// literalText returns the value of a string literal, or of a sum of them.
func literalText(n ast.Node) (text string, ok bool) {
	switch n := n.(type) {
	case *ast.BasicLit:
		text, err := strconv.Unquote(n.Value)
		return text, err == nil
	case *ast.BinaryExpr:
		left, isLeftLiteral := literalText(n.X)
		right, isRightLiteral := literalText(n.Y)
		if n.Op == token.ADD && isLeftLiteral && isRightLiteral {
			return left + right, true
		}
	}
	return "", false
}
