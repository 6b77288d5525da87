package simnode_test

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/simnode"
)

func TestStateInJSON(t *testing.T) {
	text, err := json.Marshal(simnode.Status{State: simnode.StateFrozen})
	require.NoError(t, err)
	require.Contains(t, string(text), `"State":"frozen"`)
	var read struct{ State simnode.State }
	require.NoError(t, json.Unmarshal(text, &read))
	require.Equal(t, simnode.StateFrozen, read.State)
}
