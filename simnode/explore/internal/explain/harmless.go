package explain

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/anywriter/anywriter/simnode/explore/internal/mask"
	"github.com/anywriter/anywriter/simnode/explore/internal/oracle"
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

// Harmless describes a difference that an exemption has accepted. The caller sets Routes and Replay.
// withTrace adds the run's steps.
func Harmless(run *record.Run, e oracle.Exempted, ranges []mask.Range, withTrace bool) report.Harmless {
	a, p := newAnomaly(run, e.Verdict, ranges)
	text := a.acceptedDifference(p)
	if when := strings.TrimSpace(a.afterFaults()); when != "" {
		text = when + ", " + text
	}
	h := report.Harmless{
		Rule: e.Exemption.Name, Reason: e.Exemption.Reason, Subject: Short(p.text(e.Subject)),
		Text: excerpt(strings.Join(strings.Fields(p.text(text)), " "), 0, maxHarmlessRunes), Token: run.Again().Token(),
	}
	if withTrace {
		h.Steps, h.Copies = a.steps(p), a.copies(p)
	}
	return h
}

// maxHarmlessRunes limits the text of a difference, which may quote a result.
const maxHarmlessRunes = 200

// acceptedDifference says in a few words what differs.
func (a anomaly) acceptedDifference(p printer) string {
	if a.Kind == "" && a.Hint != "" { // nothing differs once the rule is applied
		return a.Hint
	}
	if a.Kind == report.OpenTransaction {
		return fmt.Sprintf("no COMMIT or ROLLBACK follows %q", Short(p.text(a.Statement.SQL)))
	}
	if a.Kind == report.NotRetried {
		return "the " + a.subject() + " fails at its first conflict"
	}
	if a.Difference.InRows() {
		return a.summarize()
	}
	for i, c := range a.run.Copies {
		if a.Reference != nil && c.Status == record.Succeeded && a.Reference.Copies[i].Status != record.Succeeded {
			return fmt.Sprintf("copy %d succeeds with %s, and fails when the copies run one at a time", i+1,
				cmp.Or(excerpt(firstLine(p.text(c.Result)), 0, 40), "no result"))
		}
	}
	if len(a.Difference.Results) > 0 {
		return a.summarizeResult(a.Difference.Results[0], 1, p)
	}
	return "the run shows the anomaly " + fmt.Sprintf("%q", a.Kind)
}
