package health

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestNamesInJSON(t *testing.T) {
	type all struct {
		State     State
		Reason    Reason
		Kind      Kind
		Action    Action
		Breaker   BreakerState
		Judgement Judgement
	}
	in := all{Down, ReasonFrozen, EventReset, ActionCut, BreakerHalfOpen, Late}
	text, err := json.Marshal(in)
	require.NoError(t, err)
	require.JSONEq(t, `{"State":"Down","Reason":"frozen","Kind":"Reset","Action":"Cut","Breaker":"half-open","Judgement":"Late"}`, string(text))
	var out all
	require.NoError(t, json.Unmarshal(text, &out))
	require.Equal(t, in, out)
	require.ErrorContains(t, json.Unmarshal([]byte(`{"State":"Gone"}`), &out), `no health.State is called "Gone"`)
}
