package report

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRoutesWithOneReasonShareAParagraph(t *testing.T) {
	r := Report{Routes: []Route{
		{Route: "POST /a", NotExplored: []string{"it was only refused"}},
		{Route: "POST /b", NotExplored: []string{"it streams", "it was only refused"}},
		{Route: "POST /c", Explored: 1},
	}}
	require.Contains(t, r.String(), "\n\nNot explored: POST /a, POST /b: it was only refused\n\nNot explored: POST /b: it streams\n\n")
}
