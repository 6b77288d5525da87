package main

import (
	"encoding/json"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/anywriter/anywriter/cmd/anywriter/internal/reportpage"
	"github.com/anywriter/anywriter/simnode/explore"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

// outcome is how an exploration has ended: with a report, or with the reason why it has no
// verdict. It has both if it was interrupted, if most routes were refused, or if the page couldn't be written.
type outcome struct {
	report *report.Report
	reason string
}

// print returns the exit status.
func (o outcome) print(asJSON bool, stdout, stderr io.Writer) error {
	var err error
	if asJSON {
		_, err = stdout.Write(o.json())
	} else if o.report != nil {
		_, err = fmt.Fprintln(stdout, strings.TrimRight(o.report.String(), "\n"))
	}
	if err != nil {
		o.reason = "the report can't be printed: " + err.Error()
	}
	switch {
	case o.reason != "":
		_, _ = fmt.Fprintln(stderr, "anywriter:", o.reason)
		return exitStatus(exitNoVerdict)
	case o.report.Finding != nil:
		return errVerdict
	}
	return nil
}

// unescaped matches the control characters that package json lets through.
var unescaped = regexp.MustCompile(`[\x{7f}-\x{9f}\x{61c}\x{200e}\x{200f}\x{202a}-\x{202e}\x{2066}-\x{2069}]`)

func (o outcome) json() []byte {
	var text strings.Builder
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	encoder.SetIndent("", "  ")
	_ = encoder.Encode(struct { // plain data always encodes
		Version int `json:"version"`
		*report.Report
		Error string `json:"error,omitempty"`
	}{report.Version, o.report, o.reason})
	return []byte(unescaped.ReplaceAllStringFunc(text.String(), func(c string) string { return fmt.Sprintf(`\u%04x`, []rune(c)[0]) }))
}

func (o outcome) writePage(w io.Writer, command string) error {
	return reportpage.Write(w, reportpage.Page{Command: command, Report: o.report, Reason: o.reason})
}

// asksForJSON looks for --json in a command line that couldn't be parsed.
func asksForJSON(args []string) bool {
	own, _ := splitCommand(args)
	return slices.ContainsFunc(own, func(arg string) bool { return strings.HasPrefix(arg, "-") && strings.TrimLeft(arg, "-") == "json" })
}

// redacted returns a message about a command line without the arguments that may hold a password.
func redacted(message string, args []string) string {
	return newRedactor(nil, args).secrets.Replace(message)
}

// progressInterval is as fast as a person reads a counter.
const progressInterval = 100 * time.Millisecond

// logInterval keeps the log of ten minutes to one screen.
const logInterval = 15 * time.Second

// progress is one line on a terminal. Elsewhere it shows nothing, unless log is set.
type progress struct {
	w io.Writer
	// log, if not nil, gets a line in each logInterval while w is no terminal.
	log          io.Writer
	began, drawn time.Time
	logged       int
}

func newProgress(w io.Writer) *progress {
	p := &progress{w: w, began: time.Now()}
	p.draw("exploring: the first run")
	return p
}

func (p *progress) show(now explore.Progress) {
	if now.Found != "" {
		p.printLine("found: " + strings.Map(visible, now.Found))
	}
	if time.Since(p.drawn) >= progressInterval {
		p.draw(fmt.Sprintf("exploring: run %d, %.0f s, %s%s", now.Runs, time.Since(p.began).Seconds(), timeLeft(now.Left), now.Phase))
	}
}

// visible replaces a character that a terminal would interpret.
func visible(r rune) rune {
	if unicode.IsGraphic(r) {
		return r
	}
	return unicode.ReplacementChar
}

// timeLeft returns a text such as "about 3 min left, ", or "" without an estimate.
func timeLeft(left time.Duration) string {
	switch {
	case left == 0:
		return ""
	case left < 90*time.Second:
		return fmt.Sprintf("about %.0f s left, ", max(left.Round(5*time.Second), 5*time.Second).Seconds())
	default:
		return fmt.Sprintf("about %.0f min left, ", left.Minutes())
	}
}

// printLine prints a line that stays.
func (p *progress) printLine(line string) {
	if _, _, isTerminal := terminalSize(p.w); isTerminal {
		p.clear()
		_, _ = fmt.Fprintln(p.w, line)
	} else if p.log != nil {
		_, _ = fmt.Fprintln(p.log, line)
	}
}

func (p *progress) clear() { p.draw("") }

func (p *progress) draw(line string) {
	p.drawn = time.Now()
	if columns, _, ok := terminalSize(p.w); ok {
		if columns > 0 { // a new pseudo-terminal has no size
			line = fmt.Sprintf("%.*s", columns-1, line)
		}
		_, _ = io.WriteString(p.w, "\r"+line+"\x1b[K")
	} else if due := int(time.Since(p.began) / logInterval); p.log != nil && line != "" && due > p.logged {
		p.logged = due
		_, _ = fmt.Fprintln(p.log, line)
	}
}
