package decision

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/anywriter/anywriter/internal/outcome"
)

func TestDecideRerun(t *testing.T) {
	retryable := func(o Obstacle) ErrorFacts {
		return ErrorFacts{Failed: true, Outcome: outcome.NotSent, Retryable: true, Obstacle: o}
	}
	timeout := func(o outcome.Outcome) ErrorFacts { return ErrorFacts{Failed: true, Outcome: o, Timeout: true} }
	for name, c := range map[string]struct {
		facts RunFacts
		want  Rerun
	}{
		"the program's own error":   {RunFacts{Err: ErrorFacts{Failed: true}, SessionLost: true}, RerunNever},
		"a retryable error":         {RunFacts{Err: retryable(NoObstacle)}, RerunAfterBackoff},
		"the session is lost":       {RunFacts{Err: retryable(TurnTimeout), SessionLost: true}, RerunNeedsSession},
		"a stream was read":         {RunFacts{Err: retryable(TurnTimeout), Irreversible: true}, RerunForbidden},
		"its own error after that":  {RunFacts{Err: ErrorFacts{Failed: true}, Irreversible: true}, RerunNever},
		"AttemptTimeout":            {RunFacts{Err: timeout(outcome.DefinitelyAborted), TimedOut: true}, RerunAfterBackoff},
		"AttemptTimeout at COMMIT":  {RunFacts{Err: timeout(outcome.CommitSent), TimedOut: true}, RerunNever},
		"another timeout":           {RunFacts{Err: timeout(outcome.DefinitelyAborted)}, RerunNever},
		"no node, no limit":         {RunFacts{Err: retryable(NoNode)}, RerunNever},
		"no node, a limit":          {RunFacts{Err: retryable(NoNode), Limited: true}, RerunAfterBackoff},
		"no node in AttemptTimeout": {RunFacts{Err: retryable(NoNode), TimedOut: true}, RerunAfterBackoff},
		"no turn":                   {RunFacts{Err: retryable(TurnTimeout)}, RerunUncounted},
		"no turn in MaxElapsed":     {RunFacts{Err: retryable(TurnTimeout), Elapsed: true}, RerunAfterBackoff},
	} {
		assert.Equal(t, c.want, DecideRerun(&c.facts), name)
	}
}
