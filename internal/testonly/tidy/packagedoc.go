package tidy

import (
	"go/ast"
	"go/doc/comment"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
)

// publicPackage holds what the comments of a public package may refer to.
type publicPackage struct {
	// symbols has the exported names, with fields and methods as Type.Name.
	symbols map[string]bool
	// imports has the import paths by name.
	imports map[string]string
}

// publicPackages returns the public packages by their import paths.
func publicPackages(files []*File) map[string]*publicPackage {
	packages := map[string]*publicPackage{}
	for _, f := range files {
		p := packages[importPath(f)]
		if p == nil {
			p = &publicPackage{symbols: map[string]bool{}, imports: map[string]string{}}
			packages[importPath(f)] = p
		}
		if isPublic(f) {
			p.add(f)
		}
	}
	return packages
}

func importPath(f *File) string { return Module + "/" + f.Package }

func (p *publicPackage) add(f *File) {
	maps.Copy(p.imports, importsByName(f))
	for _, decl := range exportedDecls(f) {
		p.symbols[qualified(decl.receiver, decl.name.Name)] = true
		var members []*ast.Field
		switch t := decl.api.(type) {
		case *ast.StructType:
			members = t.Fields.List
		case *ast.InterfaceType:
			members = t.Methods.List
		}
		for _, member := range members {
			for _, name := range memberNames(member) {
				p.symbols[qualified(decl.name.Name, name)] = true
			}
		}
	}
}

func qualified(typeName, name string) string { return strings.TrimPrefix(typeName+"."+name, ".") }

// parse reads a doc comment. It returns the blocks, the links, and the prose outside of links.
func (p *publicPackage) parse(doc *ast.CommentGroup) (blocks []comment.Block, links []*comment.DocLink, prose string) {
	parser := comment.Parser{
		LookupPackage: func(name string) (string, bool) { return p.imports[name], p.imports[name] != "" },
		LookupSym:     func(recv, name string) bool { return p.symbols[qualified(recv, name)] },
	}
	blocks = parser.Parse(doc.Text()).Content
	for _, text := range textsOf(blocks) {
		switch t := text.(type) {
		case comment.Plain:
			prose += string(t)
		case *comment.DocLink:
			links, prose = append(links, t), prose+"link"
		default:
			prose += "link"
		}
	}
	return blocks, links, prose
}

// textsOf returns the text of the paragraphs and lists. Each paragraph begins a sentence.
func textsOf(blocks []comment.Block) (texts []comment.Text) {
	for _, block := range blocks {
		switch b := block.(type) {
		case *comment.Paragraph:
			texts = append(append(texts, comment.Plain(". ")), b.Text...)
		case *comment.List:
			for _, item := range b.Items {
				texts = append(texts, textsOf(item.Content)...)
			}
		}
	}
	return texts
}

var (
	unresolvedLink = regexp.MustCompile(`(?:^|[\s(])(\[\*?(?:[\w./]+\.)?[A-Z]\w*\])`)
	sourceFile     = regexp.MustCompile(`[\w*]+\.go\b|\binternal/\w*`)
	// capitalized matches a capitalized word, and the end of the previous sentence if there is one.
	capitalized = regexp.MustCompile(`([.:])?[\s(*]+([A-Z]\w*)`)
)

// DocLinks finds doc comments of public packages that link to a name that doesn't exist, or that
// cite a source file or an internal package.
func DocLinks(files []*File) []Finding {
	var out []Finding
	packages := publicPackages(files)
	for _, f := range files {
		if !isPublic(f) {
			continue
		}
		docs := []*ast.CommentGroup{f.Syntax.Doc}
		for _, decl := range exportedDecls(f) {
			docs = append(docs, decl.doc)
		}
		for _, doc := range slices.Compact(docs) {
			_, links, prose := packages[importPath(f)].parse(doc)
			for _, match := range unresolvedLink.FindAllStringSubmatch(prose, -1) {
				out = append(out, f.finding(doc.Pos(), "links", "%s links to nothing", match[1]))
			}
			for _, link := range links {
				name := qualified(link.Recv, link.Name)
				if target := packages[link.ImportPath]; target != nil && name != "" && !target.symbols[name] {
					out = append(out, f.finding(doc.Pos(), "links", "%s has no %s to link to", link.ImportPath, name))
				}
			}
			for _, cited := range sourceFile.FindAllString(prose, -1) {
				out = append(out, f.finding(doc.Pos(), "links", "the comment cites %s, which users don't see", cited))
			}
		}
	}
	return out
}

// PackageComments finds comments of public packages that don't begin with code from an example,
// or that mention an exported name without a link to it. A line "..." in the code stands for
// lines that are left out.
func PackageComments(files []*File) []Finding {
	var out []Finding
	packages, examples := publicPackages(files), exampleSources(files)
	for _, f := range files {
		if !isPublic(f) || f.Syntax.Doc == nil {
			continue
		}
		p := packages[importPath(f)]
		blocks, links, prose := p.parse(f.Syntax.Doc)
		problems := append(checkCode(blocks, examples), p.checkMentions(prose, links)...)
		for _, problem := range problems {
			out = append(out, f.finding(f.Syntax.Doc.Pos(), "package comment", "%s", problem))
		}
	}
	return out
}

// exampleSources returns each example*_test.go file, as codeLines does. The example of a low package
// may stand in a higher one, whose tests compile what it needs anyway.
func exampleSources(files []*File) (sources []string) {
	for _, f := range files {
		if f.Test && strings.HasPrefix(path.Base(f.Path), "example") {
			sources = append(sources, codeLines(string(f.source)))
		}
	}
	return sources
}

func checkCode(blocks []comment.Block, examples []string) (problems []string) {
	if slices.IndexFunc(blocks, func(b comment.Block) bool { _, ok := b.(*comment.Code); return ok }) != 1 {
		problems = append(problems, "the first paragraph isn't followed by code")
	}
	for _, block := range blocks {
		code, ok := block.(*comment.Code)
		if !ok {
			continue
		}
		for part := range strings.SplitSeq(codeLines(code.Text), "\n...\n") {
			lines := "\n" + strings.Trim(part, "\n") + "\n"
			if !slices.ContainsFunc(examples, func(example string) bool { return strings.Contains(example, lines) }) {
				problems = append(problems, "no example has these lines:"+lines)
			}
		}
	}
	return problems
}

// checkMentions ignores the first word of a sentence, unless it has a further capital.
func (p *publicPackage) checkMentions(prose string, links []*comment.DocLink) (problems []string) {
	for _, match := range capitalized.FindAllStringSubmatch(prose, -1) {
		word := match[2]
		ordinary := match[1] != "" && word[1:] == strings.ToLower(word[1:])
		linked := slices.ContainsFunc(links, func(l *comment.DocLink) bool { return l.Name == word })
		if p.symbols[word] && !ordinary && !linked {
			problems = append(problems, word+" is mentioned without a link")
		}
	}
	return problems
}

// codeLines returns the lines of code without indentation, comments and empty lines. Every line
// has a line break on both sides.
func codeLines(source string) string {
	var b strings.Builder
	b.WriteString("\n")
	for line := range strings.Lines(source) {
		line, _, _ = strings.Cut(" "+strings.TrimSpace(line), " // ")
		if line = strings.TrimSpace(line); line != "" {
			b.WriteString(line + "\n")
		}
	}
	return b.String()
}
