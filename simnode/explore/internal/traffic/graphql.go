package traffic

import (
	"regexp"
	"slices"
	"strings"
)

// graphQLToken matches a comment, a block string, a string, a spread, a name or number, or a punctuator.
// See section 2 of the GraphQL specification. Commas count as white space.
var graphQLToken = regexp.MustCompile(`(?s)#[^\r\n]*|"""(?:\\"""|.)*?"""|"(?:[^"\\]|\\.)*"|\.\.\.|\w+|[^\s,\x{feff}]`)

var graphQLName = regexp.MustCompile(`^[_A-Za-z]\w*$`)

// graphQLTokens returns the tokens of a document without its comments.
func graphQLTokens(document string) []string {
	return slices.DeleteFunc(graphQLToken.FindAllString(document, -1), func(token string) bool { return token[0] == '#' })
}

// rootFields returns the fields that an operation of a document selects, without their aliases. It returns
// nil if the text is no document, or doesn't have that operation. A mutation's field that only groups others
// is joined with them, as in "users.create".
func rootFields(document, operationName string) (names []string, isQuery bool) {
	p := &graphQLParser{tokens: graphQLTokens(document), fragments: map[string][]selection{}}
	var root []selection
	matches := 0
	for len(p.tokens) > 0 && !p.failed {
		kind, name, selections := p.definition()
		if kind == "fragment" {
			p.fragments[name] = selections
		} else if operationName == "" || operationName == name || name == "" {
			root, isQuery, matches = selections, kind == "query", matches+1
		}
	}
	if p.failed || matches != 1 {
		return nil, false
	}
	for _, field := range p.fields(root, map[string]bool{}) {
		before := len(names)
		if !isQuery && !field.hasArguments {
			for _, inner := range p.fields(field.selections, map[string]bool{}) {
				if inner.hasArguments {
					names = append(names, field.name+"."+inner.name)
				}
			}
		}
		if len(names) == before {
			names = append(names, field.name)
		}
	}
	if len(names) > 1 { // clients add it by themselves
		names = slices.DeleteFunc(names, func(name string) bool { return name == "__typename" })
	}
	return names, isQuery
}

// selection is a field, or the spread of a named fragment.
type selection struct {
	name                   string
	isSpread, hasArguments bool
	selections             []selection
}

// graphQLParser reads the selections of an executable document, and skips the rest.
type graphQLParser struct {
	tokens    []string
	fragments map[string][]selection
	failed    bool
}

// maxSelectionDepth bounds the recursion. Servers refuse much shallower documents.
const maxSelectionDepth = 200

func (p *graphQLParser) peek() string {
	if len(p.tokens) == 0 || p.failed {
		return ""
	}
	return p.tokens[0]
}

func (p *graphQLParser) next() string {
	token := p.peek()
	if p.failed = token == ""; !p.failed {
		p.tokens = p.tokens[1:]
	}
	return token
}

func (p *graphQLParser) accept(token string) bool { return p.peek() == token && p.next() != "" }

func (p *graphQLParser) name() string {
	name := p.next()
	p.failed = p.failed || !graphQLName.MatchString(name)
	return name
}

// skipArguments skips a list in parentheses, and reports whether there was one.
func (p *graphQLParser) skipArguments() bool {
	if !p.accept("(") {
		return false
	}
	for depth := 1; depth > 0 && !p.failed; {
		switch p.next() {
		case "(":
			depth++
		case ")":
			depth--
		}
	}
	return true
}

func (p *graphQLParser) skipDirectives() {
	for p.accept("@") {
		p.name()
		p.skipArguments()
	}
}

// definition reads an operation or a fragment.
func (p *graphQLParser) definition() (kind, name string, selections []selection) {
	if strings.HasPrefix(p.peek(), `"`) { // a description
		p.next()
	}
	if p.peek() == "{" {
		return "query", "", p.selectionSet(0)
	}
	kind = p.next()
	p.failed = p.failed || !slices.Contains([]string{"query", "mutation", "subscription", "fragment"}, kind)
	if graphQLName.MatchString(p.peek()) {
		name = p.next()
	}
	p.skipArguments()
	if p.accept("on") {
		p.name()
	}
	p.skipDirectives()
	return kind, name, p.selectionSet(0)
}

// selectionSet puts the selections of an inline fragment in its place.
func (p *graphQLParser) selectionSet(depth int) (selections []selection) {
	if !p.accept("{") || depth > maxSelectionDepth {
		p.failed = true
	}
	for !p.failed && !p.accept("}") {
		if !p.accept("...") {
			selections = append(selections, p.field(depth))
			continue
		}
		if p.accept("on") {
			p.name()
		} else if graphQLName.MatchString(p.peek()) {
			selections = append(selections, selection{name: p.next(), isSpread: true})
			p.skipDirectives()
			continue
		}
		p.skipDirectives()
		selections = append(selections, p.selectionSet(depth+1)...)
	}
	return selections
}

func (p *graphQLParser) field(depth int) selection {
	s := selection{name: p.name()}
	if p.accept(":") { // the first name was an alias
		s.name = p.name()
	}
	s.hasArguments = p.skipArguments()
	if p.skipDirectives(); p.peek() == "{" {
		s.selections = p.selectionSet(depth + 1)
	}
	return s
}

// fields replaces each spread by the fields of its fragment. visited ends a cycle.
func (p *graphQLParser) fields(selections []selection, visited map[string]bool) (fields []selection) {
	for _, s := range selections {
		if !s.isSpread {
			fields = append(fields, s)
		} else if !visited[s.name] {
			visited[s.name] = true
			fields = append(fields, p.fields(p.fragments[s.name], visited)...)
		}
	}
	return fields
}
