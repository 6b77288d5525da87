package explore

import (
	"context"
	"fmt"

	"github.com/anywriter/anywriter/simnode/explore/internal/runner"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

// environment is what the searches of one call of Run share. A sweep gives each search a copy, in which
// it changes the Config.
type environment struct {
	Config
	ctx context.Context
	// ignored is nil until Config.Ignore is resolved.
	ignored  *ignoreList
	reported *findingSet
	// front is the service's address with Config.EachRequest, and otherwise nil.
	front *runner.Front
}

func (e *environment) showProgress(runs int, phase string) {
	if e.Progress != nil {
		e.Progress(Progress{runs, phase})
	}
}

func addNote(r *report.Report, format string, args ...any) {
	r.Notes = append(r.Notes, fmt.Sprintf(format, args...))
}
