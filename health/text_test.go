package health

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestNamesInJSON(t *testing.T) {
	type all struct {
		State   State
		Reason  Reason
		Kind    Kind
		Breaker BreakerState
	}
	in := all{Down, ReasonFrozen, EventReset, BreakerHalfOpen}
	text, err := json.Marshal(in)
	require.NoError(t, err)
	require.JSONEq(t, `{"State":"Down","Reason":"frozen","Kind":"Reset","Breaker":"half-open"}`, string(text))
	var out all
	require.NoError(t, json.Unmarshal(text, &out))
	require.Equal(t, in, out)
	require.ErrorContains(t, json.Unmarshal([]byte(`{"State":"Gone"}`), &out), `no health.State is called "Gone"`)
}
