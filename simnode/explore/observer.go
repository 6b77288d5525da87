package explore

import (
	"github.com/anywriter/anywriter/simnode/explore/internal/dedup"
	"github.com/anywriter/anywriter/simnode/explore/internal/mask"
	"github.com/anywriter/anywriter/simnode/explore/internal/oracle"
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

// observer adds to a search what only its caller knows. A trial is the observer of its searches.
type observer interface {
	// annotate completes a run before anything else sees it.
	annotate(*record.Run)
	// review may make further runs to understand one. It reports whether that has to be repeated.
	review(*executor, *record.Run) (repeat bool, err error)
	// checkCredentials returns an error if the runs so far may have been turned away for expired credentials.
	checkCredentials(*testbed) error
	// checkStatus and checkResult return an error if a clean run isn't the expected one. checkResult is
	// called once the masks know what varies.
	checkStatus(clean *record.Run) error
	checkResult(masks *mask.Masks, clean *record.Run) error
	// skips reports whether a shallow search leaves a plan to a deeper one.
	skips(record.Plan) bool
	// takesIdleClose reports whether the search makes a sweep's run with record.Plan.ClosesIdle.
	takesIdleClose() bool
	// ignores reports whether an anomaly isn't what the search looks for.
	ignores(*record.Run, oracle.Verdict) bool
	// recorded returns what the exemptions need to know beyond the runs.
	recorded() oracle.Recording
	// noteHarmless completes a difference that an exemption has accepted.
	noteHarmless(*report.Harmless)
	// noteAnomaly takes a run whose anomaly has been reported before.
	noteAnomaly(*record.Run)
	// noteFinding completes a new finding.
	noteFinding(*dedup.Effect, *record.Run)
}

// noObserver is the observer of a search outside a sweep.
type noObserver struct{}

func (noObserver) annotate(*record.Run)                        {}
func (noObserver) review(*executor, *record.Run) (bool, error) { return false, nil }
func (noObserver) checkStatus(*record.Run) error               { return nil }
func (noObserver) checkResult(*mask.Masks, *record.Run) error  { return nil }
func (noObserver) skips(record.Plan) bool                      { return false }
func (noObserver) ignores(*record.Run, oracle.Verdict) bool    { return false }
func (noObserver) noteAnomaly(*record.Run)                     {}
func (noObserver) noteFinding(*dedup.Effect, *record.Run)      {}
func (noObserver) takesIdleClose() bool                        { return false }
func (noObserver) checkCredentials(*testbed) error             { return nil }
func (noObserver) recorded() oracle.Recording                  { return oracle.Recording{} }
func (noObserver) noteHarmless(*report.Harmless)               {}
