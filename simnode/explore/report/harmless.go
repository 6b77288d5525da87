package report

import (
	"fmt"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/internal/plural"
)

// Harmless is a difference that a rule has accepted as probably harmless. It is no finding. A report has
// one for each rule and subject.
type Harmless struct {
	// Rule names the rule. Reason says why it accepts such a difference, and when that is a bug all the same.
	Rule   string `json:"rule"`
	Reason string `json:"reason"`
	// Subject is the statement, column, table or endpoint that the rule was applied to, or "".
	Subject string `json:"subject,omitempty"`
	// Text says what differs in the run of Token.
	Text string `json:"text"`
	// Routes has each route that has shown such a difference, if each request of an API is explored.
	Routes []string `json:"routes,omitempty"`
	// Token is the value for explore.Config.Replay, and Replay is a command that uses it.
	Token  string `json:"token"`
	Replay string `json:"replay"`
	// Steps and Copies describe the run. Only a replay sets them.
	Steps  []Step `json:"steps,omitempty"`
	Copies []Copy `json:"copies,omitempty"`
}

// harmlessRoutes is how many routes a line names.
const harmlessRoutes = 3

// Line returns the rule, the subject, the difference and the first routes in one line.
func (h Harmless) Line() string {
	line := h.Rule
	if h.Subject != "" {
		line += " (" + h.Subject + ")"
	}
	line += ": " + h.Text
	if len(h.Routes) > 0 {
		line += ", in " + strings.Join(h.Routes[:min(len(h.Routes), harmlessRoutes)], ", ")
	}
	if more := len(h.Routes) - harmlessRoutes; more > 0 {
		line += " and " + plural.Count(more, "more route")
	}
	return line
}

// writeHarmless lists the differences by rule, and gives each rule's reason once.
func (r *Report) writeHarmless(b *strings.Builder) {
	if len(r.Harmless) == 0 {
		return
	}
	fmt.Fprintf(b, "Probably harmless (%s, no finding):\n", plural.Count(len(r.Harmless), "difference"))
	for i, first := range r.Harmless {
		if slices.IndexFunc(r.Harmless, func(h Harmless) bool { return h.Rule == first.Rule }) < i {
			continue
		}
		for _, h := range r.Harmless[i:] {
			if h.Rule == first.Rule {
				fmt.Fprintf(b, "- %s\n  Replay: %s\n", printable(h.Line()), printable(h.Replay))
			}
		}
		b.WriteString("  " + strings.Join(wrap(first.Reason, lineWidth-2), "\n  ") + "\n")
	}
	b.WriteString("\n")
	if h := r.Harmless[0]; len(h.Copies) > 0 { // a replay has one run
		(&Finding{Steps: h.Steps, Copies: h.Copies}).writeSteps(b, len(h.Steps), shownRunes)
	}
}
