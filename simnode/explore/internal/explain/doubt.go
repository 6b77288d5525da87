package explain

import (
	"cmp"
	"fmt"
	"strings"
	"unicode"

	"github.com/anywriter/anywriter/simnode/explore/internal/mask"
	"github.com/anywriter/anywriter/simnode/explore/internal/oracle"
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
)

// Doubt says why a run can't be judged, and what the user can do about it. asFlags selects the wording
// for the command.
func Doubt(run *record.Run, v oracle.Verdict, ranges []mask.Range, asFlags bool) string {
	a, p := newAnomaly(run, v, ranges)
	when := strings.TrimSpace(cmp.Or(a.afterFaults(), "beside another copy"))
	accept := "accept it with " + IgnoreOption(v.Doubt.Names, asFlags)
	switch v.Doubt.Reason {
	case oracle.MayReportError:
		remedy := "set ErrorPattern to a regular expression that matches it"
		if asFlags {
			remedy = "pass --error-pattern with a regular expression that matches it"
		}
		result := strings.Join(strings.Fields(p.text(run.Copies[v.Doubt.Copy-1].Result)), " ")
		return fmt.Sprintf("%s, the request gets another response: %s. If that reports the error, %s. Otherwise the service has ignored the error.",
			when, excerpt(strings.Map(graphicOnly, result), 0, 200), remedy)
	case oracle.MayBeDuration:
		return fmt.Sprintf("%s, %s. Only its name says that the number is a measured time. If it is, leave it out of the result, or %s",
			when, strings.Map(graphicOnly, a.summarizeResult(v.Difference.Results[0], 1, p)), accept)
	}
	difference := strings.Map(graphicOnly, p.text(a.summarize()))
	if v.Doubt.Reason == oracle.MayBeRefund {
		return fmt.Sprintf("%s, %s. A call may take another one back. If it does, let the stub respond with an ID that a call such as /refunds then sends, or %s",
			when, difference, accept)
	}
	return fmt.Sprintf("%s, %s. That may be the queue's record of its attempts, or a bug. If it is harmless, %s", when, difference, accept)
}

// graphicOnly replaces a character that a terminal would interpret.
func graphicOnly(r rune) rune {
	if unicode.IsGraphic(r) {
		return r
	}
	return unicode.ReplacementChar
}
