package differential_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
)

// On the new writer's connection, the write would run without its tenant, or with that of an earlier user.
func TestConnThatHasCalledAFunctionDoesNotFollowTheWriter(t *testing.T) {
	for _, call := range []string{callSQL, writingCallSQL} {
		onMesh(t, withReturn, func(p *meshProgram) {
			held := p.holdOnSecond()
			_, err := held.ExecContext(p.t.Context(), call)
			require.NoError(p.t, err)
			p.writesGoTo(1, held)
			p.setFirstReadOnly(false)
			virtualtime.Sleep(handBackTime)
			p.writesGoTo(0, p.db)
			_, err = p.write(held, time.Second)
			require.ErrorContains(p.t, err, "the session has state on db1:5432", call)
			require.Equal(p.t, cluster.NotSent, cluster.OutcomeOf(err))
		})
	}
}
