package report

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// What the text shows. The JSON form has the rest.
const (
	lineWidth  = 100
	shownSteps = 40
	shownRows  = 12
	// shownRunes is what is shown of one statement, row or result.
	shownRunes = 240
)

// String gives the report for a terminal or a test's log. Control characters of the program are
// escaped. The last line of a finding is the command that replays it.
func (r *Report) String() string {
	var b strings.Builder
	if f := r.Finding; f != nil {
		paragraph(&b, "FOUND "+f.Title)
		paragraph(&b, f.Text)
		f.writeSteps(&b)
		f.writeRows(&b)
		paragraph(&b, "What usually mends it: "+f.Mend)
	}
	for _, note := range r.Notes {
		paragraph(&b, "Note: "+note)
	}
	b.WriteString(r.Summary() + "\n")
	if r.Finding != nil {
		b.WriteString("Replay: " + printable(r.Finding.Replay) + "\n")
	}
	return b.String()
}

func count(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return strconv.Itoa(n) + " " + noun + "s"
}

// writeSteps writes the statements, in a column for each copy.
func (f *Finding) writeSteps(b *strings.Builder) {
	width := max(32, lineWidth/len(f.Copies)-2)
	if len(f.Copies) > 1 {
		heads := ""
		for _, c := range f.Copies {
			heads += fmt.Sprintf("  %-*s", width, fmt.Sprintf("copy %d", c.Number))
		}
		b.WriteString(strings.TrimRight(heads, " ") + "\n")
	}
	cell := func(number int, text string) {
		for i, line := range wrap(text, width-2) {
			b.WriteString(strings.Repeat(" ", 2+(number-1)*(width+2)+2*min(i, 1)) + line + "\n")
		}
	}
	shown, skipped := f.shown(), 0
	for i, step := range f.Steps {
		if !shown[i] {
			skipped++
			continue
		}
		if skipped > 0 {
			cell(step.Copy, "... "+count(skipped, "statement"))
		}
		skipped = 0
		cell(step.Copy, step.text())
		if step.Fault != "" {
			cell(step.Copy, "!! "+step.Fault)
		}
	}
	for _, c := range f.Copies {
		cell(c.Number, "=> "+c.text())
	}
	b.WriteString("\n")
}

// shown chooses the steps of a long run that are nearest to a fault, a change of copy, or the end.
func (f *Finding) shown() map[int]bool {
	var marks []int
	for i, step := range f.Steps {
		if step.Fault != "" || i == len(f.Steps)-1 || len(marks) < shownSteps/4 && step.Copy != f.Steps[i+1].Copy {
			marks = append(marks, i)
		}
	}
	shown := map[int]bool{}
	for distance := 0; len(shown) < min(shownSteps, len(f.Steps)); distance++ {
		for _, mark := range marks {
			shown[max(mark-distance, 0)], shown[min(mark+distance, len(f.Steps)-1)] = true, true
		}
	}
	return shown
}

func (s Step) text() string {
	text := shorten(s.SQL)
	if len(s.Args) > 0 {
		text += " [" + shorten(strings.Join(s.Args, ", ")) + "]"
	}
	if s.Outcome != "" {
		text += " -> " + shorten(s.Outcome)
	}
	return text
}

func (c Copy) text() string {
	text := c.Status
	if result := strings.TrimSpace(c.Result); result != "" || c.Expected != nil {
		text += ": " + shorten(strconv.Quote(result))
	}
	if c.Expected != nil {
		text += ", expected " + shorten(strconv.Quote(strings.TrimSpace(*c.Expected)))
	}
	if c.Error != "" {
		text += ": " + shorten(strings.Join(strings.Fields(c.Error), " "))
	}
	return text
}

func (f *Finding) writeRows(b *strings.Builder) {
	if len(f.Rows) == 0 {
		return
	}
	fmt.Fprintf(b, "Rows that differ (+ this run, - %s):\n", f.Reference)
	for _, row := range f.Rows[:min(len(f.Rows), shownRows)] {
		sign := "-"
		if row.Extra {
			sign = "+"
		}
		fmt.Fprintf(b, "  %s %s: %s\n", sign, printable(row.Table), printable(shorten(row.Text)))
	}
	if len(f.Rows) > shownRows {
		b.WriteString("  ... and more\n")
	}
	b.WriteString("\n")
}

func paragraph(b *strings.Builder, text string) {
	b.WriteString(strings.Join(wrap(text, lineWidth), "\n") + "\n\n")
}

// wrap breaks a text between its words. A word that is too long gets a line of its own.
func wrap(text string, width int) (lines []string) {
	for word := range strings.SplitSeq(printable(text), " ") {
		if last := len(lines) - 1; last >= 0 && utf8.RuneCountInString(lines[last]+word) < width {
			lines[last] += " " + word
		} else {
			lines = append(lines, word)
		}
	}
	return slices.DeleteFunc(lines, func(line string) bool { return strings.TrimSpace(line) == "" })
}

func shorten(text string) string {
	if runes := []rune(text); len(runes) > shownRunes {
		return string(runes[:shownRunes]) + "..."
	}
	return text
}

// printable escapes what a terminal would act on.
func printable(text string) string {
	var b strings.Builder
	for _, r := range text {
		if unicode.IsGraphic(r) {
			b.WriteRune(r)
		} else {
			b.WriteString(strings.Trim(strconv.QuoteRuneToASCII(r), "'"))
		}
	}
	return b.String()
}
