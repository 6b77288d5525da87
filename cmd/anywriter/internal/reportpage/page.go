package reportpage

import (
	_ "embed" // for the template
	"fmt"
	"html/template"
	"io"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/anywriter/anywriter/internal/plural"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

//go:embed page.html
var source string

// longestText limits one text to several screens, in characters.
const longestText = 20_000

// Page is what the file shows.
type Page struct {
	// Command is the explored command.
	Command string
	// Report is nil if the exploration has no verdict. Reason then says why.
	Report *report.Report
	Reason string
}

// Write writes the page.
func Write(w io.Writer, p Page) error {
	t, err := template.New("page").Funcs(template.FuncMap{
		"text": visible, "count": plural.CountAs, "next": func(i int) int { return i + 1 }, "suffix": idSuffix,
		"withAdvisory": func(r *report.Report) []*report.Finding { return slices.Concat(r.All(), r.Advisory) },
		"previous":     func(i int) int { return i - 1 },
		"runOf": func(steps []report.Step, copies []report.Copy) *report.Finding {
			return &report.Finding{Steps: steps, Copies: copies}
		},
	}).Parse(source)
	if err != nil {
		return err
	}
	return t.Execute(w, p)
}

// idSuffix makes the element IDs of the finding with an index unique.
func idSuffix(index int) string {
	if index == 0 {
		return ""
	}
	return "-" + strconv.Itoa(index+1)
}

// visible escapes the characters that a browser would hide or that would reorder the text around them.
func visible(text string) string {
	var out strings.Builder
	characters := []rune(strings.TrimRight(strings.ReplaceAll(text, "\r\n", "\n"), "\n"))
	for _, c := range characters[:min(len(characters), longestText)] {
		if c != '\n' && c != '\t' && unicode.In(c, unicode.Cc, unicode.Bidi_Control, unicode.Zl, unicode.Zp) {
			out.WriteString(strings.Trim(strconv.QuoteRuneToASCII(c), "'"))
		} else {
			out.WriteRune(c)
		}
	}
	if left := len(characters) - longestText; left > 0 {
		fmt.Fprintf(&out, "… (%d more characters)", left)
	}
	return out.String()
}
