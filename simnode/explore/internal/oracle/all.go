package oracle

import (
	"slices"

	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

// JudgeExcept is Judge for a search that keeps going. It passes over each anomaly for which skip
// reports true, and returns the next anomaly of the same run.
func (o *Oracle) JudgeExcept(run *record.Run, skip func(Verdict) bool) (_ Verdict, needed *record.Plan) {
	o.isReported = skip
	v, needed := o.Judge(run)
	o.isReported = nil
	if v.Kind == "" || !skip(v) {
		return v, needed
	}
	rest := *run
	rest.Copies = slices.Clone(run.Copies)
	switch {
	case run.Panicked() || run.Crashed(): // its rows must be those of an honest error
		rest.ServiceCrash = ""
		for i, c := range run.Copies {
			if c.Status == record.Panicked || c.Status == record.Crashed {
				rest.Copies[i].Status, rest.Copies[i].LeftOpen = record.Failed, 0
			}
		}
		return o.JudgeExcept(&rest, skip)
	case v.Kind == report.Outage && run.Outage != "":
		rest.Outage = ""
		return o.JudgeExcept(&rest, skip)
	case v.Kind == report.Hang, v.Kind == report.OpenTransaction: // the rows aren't final
		return Verdict{}, nil
	}
	for _, other := range o.violations(run) {
		if other, needed = o.exempt(run, other); needed != nil || other.Kind != "" && !skip(other) {
			return other, needed
		}
	}
	return Verdict{}, nil
}

// JudgeAlone returns the anomaly that a run shows without any reference.
func JudgeAlone(run *record.Run) Verdict {
	v, _ := (&Oracle{Lag: true}).Judge(run) // a token with a stale read asks for it
	if v.Kind == "" && run.Broken != "" {
		v.Kind = report.Invariant
	}
	return v
}
