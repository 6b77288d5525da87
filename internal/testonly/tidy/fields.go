package tidy

import (
	"go/ast"
	"regexp"
	"slices"
)

// client lists the packages that an application links with the driver.
var client = []string{"driver/...", "cluster/...", "health/...", "balancer/...", "internal/stmtclass/..."}

func inClient(pkg string) bool {
	return slices.ContainsFunc(client, func(pattern string) bool { return covers(pattern, pkg) })
}

var (
	firstWord = regexp.MustCompile(`^\w*`)
	// aboutGroup matches a comment on several fields, such as "These fields are guarded by mu".
	aboutGroup = regexp.MustCompile(`\bfields\b`)
)

// FieldComments finds fields of the client's structs whose comment doesn't begin with their name.
func FieldComments(files []*File) []Finding {
	var out []Finding
	for _, f := range files {
		if f.Test || !inClient(f.Package) {
			continue
		}
		for n := range ast.Preorder(f.Syntax) {
			if s, ok := n.(*ast.StructType); ok {
				out = append(out, misnamedFields(f, s)...)
			}
		}
	}
	return out
}

func misnamedFields(f *File, s *ast.StructType) (out []Finding) {
	for _, field := range s.Fields.List {
		for _, comment := range []*ast.CommentGroup{field.Doc, field.Comment} {
			text := comment.Text()
			if text == "" || len(field.Names) == 0 || comment == field.Doc && aboutGroup.MatchString(text) {
				continue
			}
			word := firstWord.FindString(text)
			if !slices.ContainsFunc(field.Names, func(n *ast.Ident) bool { return n.Name == word || n.Name == "_" }) {
				out = append(out, f.finding(comment.Pos(), "fields", "the comment of %s doesn't begin with its name", field.Names[0]))
			}
		}
	}
	return out
}
