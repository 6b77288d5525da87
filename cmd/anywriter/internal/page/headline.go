package page

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/anywriter/anywriter/cmd/anywriter/internal/status"
	"github.com/anywriter/anywriter/health"
)

// headline says in a line whether writes commit, and what is wrong.
func (f *frame) headline() string {
	if outage := f.outage(); outage != "" {
		return "No write commits: " + outage
	}
	if f.problem != "" {
		return f.problem
	}
	parts := []string{fmt.Sprintf("%d of %d nodes take writes", f.Writers, len(f.Nodes))}
	for _, n := range f.Nodes {
		if n.State != "Up" {
			parts = append(parts, n.Name+" is "+n.State)
		} else if n.Blocked != "" {
			parts = append(parts, n.Name+" can't commit")
		}
	}
	if n := len(f.Faults); n == 1 {
		parts = append(parts, "1 fault is active: "+f.Faults[0].Text)
	} else if n > 1 {
		parts = append(parts, fmt.Sprint(n, " faults are active, the latest: ", f.Faults[n-1].Text))
	}
	if f.warning != "" {
		parts = append(parts, f.warning)
	}
	return strings.Join(parts, "; ")
}

// outage says why no write commits on a simulator, or returns "".
func (f *frame) outage() string {
	isStarting := count(f.Nodes, func(n node) bool { return n.Stats.State == health.Unknown }) == len(f.Nodes)
	if !f.Simulated || f.Writers > 0 || isStarting {
		return ""
	}
	if f.storageOutage != "" {
		return f.storageOutage
	}
	var causes []string
	names := map[string][]string{}
	for _, n := range f.Nodes {
		cause := cmp.Or(n.Blocked, n.Note, "gets "+n.Gets)
		if names[cause] == nil {
			causes = append(causes, cause)
		}
		names[cause] = append(names[cause], n.Name)
	}
	for i, cause := range causes {
		causes[i] = strings.Join(names[cause], ", ") + ": " + cause
	}
	return strings.Join(causes, "; ")
}

// addFindings puts the problems and warnings of real servers on their nodes' cards. It keeps the first of each for
// the headline, where a fault that keeps failing statements is a problem too.
func (f *frame) addFindings(report status.Report) {
	if cause := report.Placement.WaitsFor; cause != "" {
		f.problem = "Writes wait: " + cause + "."
	}
	findings := report.Findings()
	for _, w := range findings.Warnings {
		f.warning = cmp.Or(f.warning, "warning at "+w.Node+": "+w.What)
		if n := f.find(w.Node); n != nil {
			n.Note = strings.TrimSpace(w.What + " " + w.Remedy + " " + n.Note)
		}
	}
	for _, p := range findings.Problems {
		f.problem = cmp.Or(f.problem, "Problem at "+p.Node+": "+p.What)
		if n := f.find(p.Node); n != nil {
			n.Note, n.HasProblem = strings.TrimSpace(p.What+" "+p.Remedy+" "+n.Note), true
		}
	}
	for _, fault := range f.Faults {
		if fault.keepsFailing() {
			f.problem = cmp.Or(f.problem, "A fault fails statements: "+fault.Text)
		}
	}
}
