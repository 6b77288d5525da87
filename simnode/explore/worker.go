package explore

import (
	"github.com/anywriter/anywriter/simnode/explore/internal/runner"
)

// asWorker returns the subject that runs the programs as workers, if Config.Worker is set.
func (e *exploration) asWorker(s runner.Subject) runner.Subject { return s }
