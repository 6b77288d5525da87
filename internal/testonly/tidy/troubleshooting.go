package tidy

import (
	"go/ast"
	"go/token"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// TroubleshootingPage is the page that explains the client's messages, relative to the module root.
const TroubleshootingPage = "docs/troubleshooting.md"

// foreignSection is the section of that page whose messages come from other projects' code.
const foreignSection = "## Errors from the server or the network"

// Troubleshooting compares the text of TroubleshootingPage with the client's code. It finds the
// page's messages that no string of the client contains, and the warnings that neither state their
// remedy nor are on the page. It sees a warning only if its text stands in the call that logs it.
func Troubleshooting(files []*File, page string) (out []Finding) {
	messages, linked := quotedMessages(page), linkedByClient(files)
	var texts []string
	for _, f := range files {
		if !f.Test && linked[f.Package] {
			texts = append(texts, stringsIn(f.Syntax)...)
			out = append(out, unexplainedWarnings(f, messages)...)
		}
	}
	for _, m := range messages {
		if !m.occursIn(texts) {
			out = append(out, Finding{
				File: TroubleshootingPage, Line: m.line, Rule: "troubleshooting",
				Text: "the client has no message with the words " + strconv.Quote(m.words),
			})
		}
	}
	return out
}

// quotedMessage is a part of an error or a warning, as the page quotes it.
type quotedMessage struct {
	line  int
	words string // "…" stands for any text
}

func (m quotedMessage) occursIn(texts []string) bool {
	pattern := strings.ReplaceAll(regexp.QuoteMeta(m.words), "…", ".*")
	return slices.ContainsFunc(texts, regexp.MustCompile(pattern).MatchString)
}

var codeSpan = regexp.MustCompile("`([^`]+)`")

// quotedMessages returns the code spans in the page's headings, and in first columns named "message".
func quotedMessages(page string) (messages []quotedMessage) {
	var section string
	var inMessageTable bool
	for i, line := range strings.Split(page, "\n") {
		var quoting string
		switch {
		case strings.HasPrefix(line, "## "):
			section = strings.TrimSpace(line)
		case section == foreignSection:
		case strings.HasPrefix(line, "### "):
			quoting = line
		case strings.HasPrefix(line, "| message |"):
			inMessageTable = true
		case !strings.HasPrefix(line, "|"):
			inMessageTable = false
		case inMessageTable:
			quoting, _, _ = strings.Cut(line[1:], "|")
		}
		for _, span := range codeSpan.FindAllStringSubmatch(quoting, -1) {
			messages = append(messages, quotedMessage{line: i + 1, words: span[1]})
		}
	}
	return messages
}

// stringsIn returns the string literals below a node.
func stringsIn(root ast.Node) (texts []string) {
	for n := range ast.Preorder(root) {
		if literal, ok := n.(*ast.BasicLit); ok && literal.Kind == token.STRING {
			text, _ := strconv.Unquote(literal.Value) // the parser has checked the literal
			texts = append(texts, text)
		}
	}
	return texts
}

// remedy matches a later sentence or clause of a message that tells the user what to do. A word
// after a colon may be a noun, as in "discovery: set is empty".
var remedy = regexp.MustCompile(`[.;] +(?i:add|do|give|grant|make|put|raise|remove|set|stop|take|use) `)

func unexplainedWarnings(f *File, messages []quotedMessage) (out []Finding) {
	for n := range ast.Preorder(f.Syntax) {
		call, ok := n.(*ast.CallExpr)
		if !ok || !logsWarning(call) {
			continue
		}
		texts := stringsIn(call)
		text := strings.Join(texts, " ")
		// A single word is the prefix of a text that was made elsewhere.
		if len(strings.Fields(text)) <= 1 || remedy.MatchString(text) {
			continue
		}
		if !slices.ContainsFunc(messages, func(m quotedMessage) bool { return m.occursIn(texts) }) {
			out = append(out, f.finding(call.Pos(), "troubleshooting",
				"this warning tells the user nothing to do, and %s doesn't explain it", TroubleshootingPage))
		}
	}
	return out
}

func logsWarning(call *ast.CallExpr) bool {
	callee := call.Fun
	if selector, ok := callee.(*ast.SelectorExpr); ok {
		callee = selector.Sel
	}
	name, ok := callee.(*ast.Ident)
	return ok && strings.HasPrefix(strings.ToLower(name.Name), "warn")
}
