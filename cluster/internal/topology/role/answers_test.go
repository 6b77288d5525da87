package role

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/engine"
)

func TestProbesOfTheEnginesGiveTheKnownAnswers(t *testing.T) {
	for _, p := range engine.All() {
		for _, answer := range []string{AnswerWriter, AnswerClientReadOnly, AnswerReadOnly, AnswerStandby} {
			// The simulator's server words its answer itself.
			require.Equal(t, p.Roles && p.Name != "simnode", strings.Contains(p.Probe, "'"+answer+"'"), "%v: %s", p, answer)
		}
	}
}
