package cluster

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestHedgeWithoutArgumentsKeepsItsBudget(t *testing.T) {
	s, o := new(Cluster).NewSession(), new(operation)
	o.Args = []any{make(chan int)}
	budget := &s.cluster.hedger.budget
	budget.Refund() // room for one hedge

	l, why := s.startHedge(t.Context(), o, nil)
	require.Nil(t, l)
	require.Equal(t, "the arguments can't be copied", why)
	require.True(t, budget.Spend())

	_, why = s.startHedge(t.Context(), o, nil)
	require.Equal(t, "the budget for hedges was spent", why)
}
