package report

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/anywriter/anywriter/internal/plural"
)

// Limits of the text form. The JSON form has the rest.
const (
	lineWidth  = 100
	shownSteps = 40
	shownRows  = 6
	// screenLines is the height of a finding from its text to its hint. The title and the commands take
	// about six more lines.
	screenLines = 44
	// shownOutputLines reaches the application's frames in the stack trace of a Go panic.
	shownOutputLines = 20
	// shownRunes limits one statement, row or result.
	shownRunes = 240
)

// String formats the report for a terminal or a test's log, and escapes control characters. A
// finding ends with the command that replays it, and then with the option that silences it, if there
// is one. Neither line is wrapped. A report with several findings or with routes ends with a summary
// that fits on a screen.
func (r *Report) String() string {
	var b strings.Builder
	findings := r.All()
	isList := len(findings) > 1 || len(r.Routes) > 0
	for i, f := range slices.Concat(findings, r.Advisory) {
		switch {
		case i >= len(findings):
			paragraph(&b, "ADVISORY "+f.Heading())
		case len(findings) == 1:
			paragraph(&b, "FOUND "+f.Heading())
		default:
			paragraph(&b, fmt.Sprintf("FOUND (%d of %d) %s", i+1, len(findings), f.Heading()))
		}
		f.writeBody(&b)
		f.writeEffects(&b)
		if isList {
			f.writeCommands(&b)
			b.WriteString("\n" + strings.Repeat("-", lineWidth) + "\n\n")
		}
	}
	if len(findings) == 0 && len(r.Copies) > 0 {
		(&Finding{Steps: r.Steps, Copies: r.Copies}).writeSteps(&b, len(r.Steps), shownRunes)
	}
	for _, note := range r.Notes {
		paragraph(&b, "Note: "+note)
	}
	if r.ClientOutput != "" {
		b.WriteString("The client has failed. Its output ends with:\n")
		writeLines(&b, linesOf(r.ClientOutput))
		b.WriteString("\n")
	}
	if len(r.Routes) > 0 {
		r.writeRoutes(&b)
	}
	r.writeHarmless(&b)
	if isList {
		r.writeOverview(&b)
	}
	b.WriteString(r.Summary() + "\n")
	if len(findings) == 1 && !isList {
		findings[0].writeCommands(&b)
	}
	return b.String()
}

// writeBody shortens the statements, and then leaves some out, until the finding fits on a screen.
func (f *Finding) writeBody(b *strings.Builder) {
	const fewestSteps, fewestRunes = 4, 80
	for steps, runes := shownSteps, shownRunes; ; {
		body := f.body(steps, runes)
		switch {
		case strings.Count(body, "\n") <= screenLines, steps == fewestSteps:
			b.WriteString(body)
			return
		case runes > fewestRunes:
			runes -= fewestRunes
		default:
			steps--
		}
	}
}

func (f *Finding) body(steps, runes int) string {
	var b strings.Builder
	paragraph(&b, f.Text)
	f.writeSteps(&b, steps, runes)
	f.writeOutput(&b)
	f.writeRows(&b)
	if len(f.OtherDamage) > 0 {
		paragraph(&b, "In other orders, this race also damages: "+strings.Join(f.OtherDamage, ", "))
	}
	paragraph(&b, "Usual fix: "+f.Mend)
	if f.Hint != "" {
		paragraph(&b, "Hint: "+f.Hint)
	}
	return b.String()
}

func (f *Finding) writeCommands(b *strings.Builder) {
	b.WriteString("Replay: " + printable(f.Replay) + "\n")
	if f.ID != "" {
		b.WriteString("ID for a baseline: " + printable(f.ID) + "\n")
	}
	if f.IgnoreOption != "" {
		b.WriteString("If this difference is harmless, add: " + printable(f.IgnoreOption) + "\n")
	}
}

// writeSteps writes about limit steps, in a column for each copy. runes limits each statement.
func (f *Finding) writeSteps(b *strings.Builder, limit, runes int) {
	width := max(32, lineWidth/max(1, len(f.Copies))-2)
	if len(f.Copies) > 1 {
		var heads strings.Builder
		for _, c := range f.Copies {
			heads.WriteString(fmt.Sprintf("  %-*s", width, fmt.Sprintf("copy %d", c.Number)))
		}
		b.WriteString(strings.TrimRight(heads.String(), " ") + "\n")
	}
	// cell writes its parts on one line if they fit. Otherwise each part begins a line.
	cell := func(number int, parts ...string) {
		lines := wrap(strings.TrimSpace(strings.Join(parts, " ")), width-2)
		if len(lines) > 1 {
			lines = nil
			for _, part := range parts {
				lines = append(lines, wrap(part, width-2)...)
			}
		}
		for i, line := range lines {
			b.WriteString(strings.Repeat(" ", 2+max(0, number-1)*(width+2)+2*min(i, 1)) + line + "\n")
		}
	}
	shown, skipped, round := f.shown(limit), 0, 0
	for i, step := range f.Steps {
		if skipped += step.Omitted; !shown[i] || step.Incidental {
			skipped++
			continue
		}
		if skipped > 0 {
			cell(step.Copy, "... "+plural.Count(skipped, "statement"))
		}
		if step.Round > round {
			b.WriteString("  -- the clock jumps forward, and the worker is restarted\n")
		}
		skipped, round = 0, step.Round
		cell(step.Copy, step.request(runes), step.response(runes))
		if step.Fault != "" {
			cell(step.Copy, "!! "+step.Fault)
		}
		if step.Conflict != "" {
			cell(step.Copy, "** "+shorten(step.Conflict))
		}
	}
	if skipped > 0 {
		cell(f.Steps[len(f.Steps)-1].Copy, "... "+plural.Count(skipped, "statement"))
	}
	for _, c := range f.Copies {
		cell(c.Number, "=> "+shortenTo(c.text(f.Output), 2*runes))
	}
	b.WriteString("\n")
}

// shown selects the steps of a long run that are nearest to a fault, a conflict or a call. Without a
// conflict, a restart, a change of copy and the end count too.
func (f *Finding) shown(limit int) map[int]bool {
	var marks []int
	isRace := slices.ContainsFunc(f.Steps, func(s Step) bool { return s.Conflict != "" })
	for i, step := range f.Steps {
		next := f.Steps[min(i+1, len(f.Steps)-1)]
		isTurn := !isRace && step.Copy != next.Copy || step.Round != next.Round
		if step.Fault != "" || step.Conflict != "" || !isRace && i == len(f.Steps)-1 || len(marks) < max(limit/4, 2) && (step.Call != "" || isTurn) {
			marks = append(marks, i)
		}
	}
	shown := map[int]bool{}
	for distance := 0; len(shown) < min(limit, len(f.Steps)); distance++ {
		for _, mark := range marks {
			for _, i := range []int{min(mark+distance, len(f.Steps)-1), max(mark-distance, 0)} {
				if distance == 0 || len(shown) < limit {
					shown[i] = true
				}
			}
		}
	}
	return shown
}

// An ORM's statement is mostly lists of columns, each with its table.
var (
	columnList = regexp.MustCompile(`(?i)\b(select|returning) (?:[\w."]+(?: as [\w."]+)?, ?){2,}[\w."]+(?: as [\w."]+)?( from |$)`)
	qualifier  = regexp.MustCompile(`"\w+"\.`)
)

func (s Step) request(runes int) string {
	if s.Call != "" {
		return ">> " + shortenTo(s.Call, runes)
	}
	text := s.SQL
	if utf8.RuneCountInString(text) > runes {
		text = shortenTo(qualifier.ReplaceAllString(columnList.ReplaceAllString(text, "$1 ...$2"), ""), runes)
	}
	if len(s.Args) > 0 {
		text += " [" + shortenTo(strings.Join(s.Args, ", "), runes/2) + "]"
	}
	return text
}

func (s Step) response(runes int) (text string) {
	if s.Outcome != "" {
		text = "-> " + shortenTo(s.Outcome, runes)
	}
	if len(s.Returned) > 0 {
		text += ": " + shortenTo(strings.Join(s.Returned, "; "), runes*3/4)
	}
	if s.Location != "" {
		text += " (" + s.Location + ")"
	}
	return strings.TrimSpace(text)
}

// text leaves out the copy's error if it is the finding's output, which has its own paragraph.
func (c Copy) text(output string) string {
	text := c.Status
	if c.Retried {
		text += " on the second attempt"
	}
	if c.Differences != "" {
		return text + ", but in the result " + shorten(strings.ReplaceAll(c.Differences, "\n", "; "))
	}
	if result := strings.TrimSpace(c.Result); result != "" || c.Expected != nil {
		text += ": " + quoteResult(result)
	}
	if c.Expected != nil {
		text += ", expected " + quoteResult(strings.TrimSpace(*c.Expected))
	}
	if c.Error != "" && c.Error != output {
		text += ": " + shorten(strings.Join(strings.Fields(c.Error), " "))
	}
	return text
}

// quoteResult leaves a response without quotes, which would escape each one in its JSON.
func quoteResult(result string) string {
	if strings.HasPrefix(result, "HTTP ") {
		return shorten(strings.Join(strings.Fields(result), " "))
	}
	return shorten(strconv.Quote(result))
}

func (f *Finding) writeOutput(b *strings.Builder) {
	if f.Output == "" {
		return
	}
	lines := linesOf(f.Output)
	b.WriteString("Error:\n")
	writeLines(b, lines[:min(len(lines), shownOutputLines)])
	if len(lines) > shownOutputLines {
		b.WriteString("  ... " + plural.Count(len(lines)-shownOutputLines, "more line") + "\n")
	}
	b.WriteString("\n")
}

func linesOf(output string) []string {
	return strings.Split(strings.NewReplacer("\t", "    ", "\r\n", "\n").Replace(strings.TrimSpace(output)), "\n")
}

func writeLines(b *strings.Builder, lines []string) {
	for _, line := range lines {
		b.WriteString(strings.TrimRight("  "+printable(shorten(line)), " ") + "\n")
	}
}

func (f *Finding) writeRows(b *strings.Builder) {
	if len(f.Rows) == 0 {
		return
	}
	fmt.Fprintf(b, "Rows that differ (+ this run, - %s):\n", printable(f.Reference))
	for _, row := range f.Rows[:min(len(f.Rows), shownRows)] {
		sign := "-"
		if row.Extra {
			sign = "+"
		}
		fmt.Fprintf(b, "  %s %s: %s\n", sign, printable(row.Table), printable(shorten(cmp.Or(row.Brief, row.Text))))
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

// shorten leaves out the middle of a long text. An ORM's query has its WHERE clause at the end, and a
// wrapped error has its cause there.
func shorten(text string) string { return shortenTo(text, shownRunes) }

func shortenTo(text string, limit int) string {
	if runes := []rune(text); len(runes) > limit {
		return string(runes[:limit/2]) + " ... " + string(runes[len(runes)-limit/2:])
	}
	return text
}

// printable escapes the characters that a terminal would interpret.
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
