package doctor

import (
	"fmt"
	"strings"

	"github.com/anywriter/anywriter/cmd/anywriter/internal/status"
)

// Level says how bad a finding is.
type Level string

// The levels, as they are printed.
const (
	OK      Level = "ok"
	Note    Level = "note"
	Warning Level = "warning"
	Problem Level = "PROBLEM"
)

// Finding is one observation. Detail quotes an error; it and Remedy may be empty.
type Finding struct {
	Level                Level
	What, Detail, Remedy string
	// Script has the lines of SQL that Remedy refers to, if any.
	Script []string
}

func problem(what, remedy string) Finding { return Finding{Level: Problem, What: what, Remedy: remedy} }

func warning(what, remedy string) Finding { return Finding{Level: Warning, What: what, Remedy: remedy} }

// quoting adds the text of an error, which may be nil.
func (f Finding) quoting(err error) Finding {
	if err != nil {
		f.Detail = strings.ReplaceAll(err.Error(), "anywriter: ", "")
	}
	return f
}

// Section has the findings about a node, the data source name or the whole cluster.
type Section struct {
	Subject  string
	Findings []Finding
}

// Diagnosis is all that was found.
type Diagnosis []Section

// Count returns the number of findings of a level.
func (d Diagnosis) Count(level Level) (n int) {
	for _, s := range d {
		for _, f := range s.Findings {
			if f.Level == level {
				n++
			}
		}
	}
	return n
}

// String returns the text for a terminal.
func (d Diagnosis) String() string {
	var b strings.Builder
	line := func(label, text string) {
		if text != "" {
			fmt.Fprintf(&b, "  %-8s %s\n", label, status.Printable(text))
		}
	}
	for _, s := range d {
		b.WriteString(status.Printable(s.Subject) + "\n")
		for _, f := range s.Findings {
			line(string(f.Level), f.What)
			line("  error", f.Detail)
			line("  remedy", f.Remedy)
			for _, statement := range f.Script {
				line("", statement)
			}
		}
		b.WriteString("\n")
	}
	fmt.Fprintf(&b, "Problems: %d. Warnings: %d.\n", d.Count(Problem), d.Count(Warning))
	return b.String()
}
