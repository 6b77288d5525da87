package tidy

import (
	"cmp"
	"go/ast"
	"go/token"
	"go/types"
	"path"
	"slices"
	"strconv"
	"strings"
)

// isPublic reports whether a file is a part of the API that pkg.go.dev shows.
func isPublic(f *File) bool {
	return !f.Test && f.Syntax.Name.Name != "main" && !isInternal(f.Package)
}

func isInternal(pkg string) bool { return slices.Contains(strings.Split(pkg, "/"), "internal") }

// importsByName returns the import paths of a file by the names that the file uses for them.
func importsByName(f *File) map[string]string {
	paths := map[string]string{}
	for _, spec := range f.Syntax.Imports {
		imported, _ := strconv.Unquote(spec.Path.Value) // the parser has checked the literal
		name := path.Base(imported)
		if version, ok := strings.CutPrefix(name, "v"); ok && strings.Trim(version, "0123456789") == "" {
			name = path.Base(path.Dir(imported))
		}
		if spec.Name != nil {
			name = spec.Name.Name
		}
		paths[name] = imported
	}
	return paths
}

// HiddenTypes finds exported declarations of public packages that use a type whose fields and
// methods go doc can't show: a type of an internal package, or an unexported type.
func HiddenTypes(files []*File) []Finding {
	var out []Finding
	for _, f := range files {
		if !isPublic(f) {
			continue
		}
		imports := importsByName(f)
		for _, decl := range exportedDecls(f) {
			for _, hidden := range hiddenNames(decl.api, imports) {
				out = append(out, f.finding(decl.name.Pos(), "hidden", "%s uses %s, which go doc doesn't show: declare an exported type here", decl.name, hidden))
			}
		}
	}
	return out
}

// exportedDecl is an exported function, method, type, variable or constant.
type exportedDecl struct {
	name *ast.Ident
	// receiver is the name of a method's type.
	receiver string
	// doc may be nil.
	doc *ast.CommentGroup
	// api is the expression that gives the declaration its type, or nil.
	api ast.Expr
}

func exportedDecls(f *File) []exportedDecl {
	var decls []exportedDecl
	for _, decl := range f.Syntax.Decls {
		switch d := decl.(type) {
		case *ast.FuncDecl:
			if d.Recv == nil || exportedReceiver(d.Recv) {
				decls = append(decls, exportedDecl{d.Name, receiverName(d.Recv), d.Doc, d.Type})
			}
		case *ast.GenDecl:
			for _, spec := range d.Specs {
				decls = append(decls, declsOfSpec(d, spec)...)
			}
		}
	}
	return slices.DeleteFunc(decls, func(d exportedDecl) bool { return !d.name.IsExported() })
}

func declsOfSpec(group *ast.GenDecl, spec ast.Spec) (decls []exportedDecl) {
	switch s := spec.(type) {
	case *ast.TypeSpec:
		decls = append(decls, exportedDecl{name: s.Name, doc: cmp.Or(s.Doc, group.Doc), api: s.Type})
	case *ast.ValueSpec:
		for i, name := range s.Names {
			api := s.Type
			if api == nil && group.Tok == token.CONST && i < len(s.Values) {
				if from, ok := s.Values[i].(*ast.SelectorExpr); ok { // the constant takes that one's type
					api = from
				}
			}
			decls = append(decls, exportedDecl{name: name, doc: cmp.Or(s.Doc, group.Doc), api: api})
		}
	}
	return decls
}

// hiddenNames returns the internal and unexported types in a type expression. It skips
// unexported fields and methods.
func hiddenNames(expr ast.Expr, imports map[string]string) (names []string) {
	if expr == nil {
		return nil
	}
	// A functional option such as func(*settings) is opaque on purpose.
	signature, isFunc := expr.(*ast.FuncType)
	option := isFunc && signature.Results == nil
	var visit func(ast.Node) bool
	visitMembers := func(members *ast.FieldList) {
		for _, member := range members.List {
			if len(memberNames(member)) > 0 {
				ast.Inspect(member.Type, visit)
			}
		}
	}
	visit = func(node ast.Node) bool {
		switch n := node.(type) {
		case *ast.StructType:
			visitMembers(n.Fields)
		case *ast.InterfaceType:
			visitMembers(n.Methods)
		case *ast.Field: // a parameter or a result
			ast.Inspect(n.Type, visit)
		case *ast.ArrayType: // the length isn't a type
			ast.Inspect(n.Elt, visit)
		case *ast.SelectorExpr:
			if pkg, ok := n.X.(*ast.Ident); ok && isInternal(imports[pkg.Name]) {
				names = append(names, pkg.Name+"."+n.Sel.Name)
			}
		case *ast.Ident:
			if !n.IsExported() && !option && types.Universe.Lookup(n.Name) == nil {
				names = append(names, n.Name)
			}
		default:
			return true
		}
		return false
	}
	ast.Inspect(expr, visit)
	return names
}

// memberNames returns the exported names that a field or an interface method declares.
func memberNames(member *ast.Field) (names []string) {
	for _, name := range member.Names {
		names = append(names, name.Name)
	}
	if len(names) == 0 {
		names = append(names, typeName(member.Type))
	}
	return slices.DeleteFunc(names, func(name string) bool { return !token.IsExported(name) })
}

// typeName returns the name of a type without its package, pointer and type arguments.
func typeName(expr ast.Expr) string {
	switch t := expr.(type) {
	case *ast.StarExpr:
		return typeName(t.X)
	case *ast.IndexExpr:
		return typeName(t.X)
	case *ast.IndexListExpr:
		return typeName(t.X)
	case *ast.SelectorExpr:
		return t.Sel.Name
	case *ast.Ident:
		return t.Name
	default:
		return ""
	}
}

// receiverName returns the name of a method's type, or "" for a function.
func receiverName(recv *ast.FieldList) string {
	if recv == nil {
		return ""
	}
	return typeName(recv.List[0].Type)
}
