package experiment

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/simnode/explore/internal/traffic"
)

// pairedColumns takes the column that each request sets, as table.column. Each table has one route and one row.
func pairedColumns(columns ...string) (paired, cappedRoutes []string) {
	var exchanges []*traffic.Exchange
	for i, column := range columns {
		table, _, _ := strings.Cut(column, ".")
		x := exchange(fmt.Sprintf("PUT /%s?value=%d", table, i), 200, table, table)
		x.Footprint.Updated = []string{column}
		exchanges = append(exchanges, x)
	}
	requests := Classify(exchanges)
	chosen := Choose(requests, false)
	more, cappedRoutes := FieldPairs(requests, chosen)
	for _, x := range slices.Concat(chosen, more) {
		if pair := x.Instances[0]; x.Kind == Pair {
			paired = append(paired, unordered(pair[0].Footprint.Updated[0], pair[1].Footprint.Updated[0]))
		}
	}
	return paired, cappedRoutes
}

func TestFieldsArePairedInAnyOrder(t *testing.T) {
	for _, columns := range []string{"u.name u.name u.city", "u.name u.city u.name", "u.city u.name u.name"} {
		paired, capped := pairedColumns(strings.Fields(columns)...)
		require.Subset(t, paired, []string{unordered("u.name", "u.name"), unordered("u.name", "u.city")}, columns)
		require.Empty(t, capped)
	}
}

func TestRequestsForOneFieldHaveOnePair(t *testing.T) {
	paired, _ := pairedColumns(slices.Repeat([]string{"u.name"}, 10)...)
	require.Len(t, paired, 1)
}

func TestAWideRowLeavesPairsForOtherRoutes(t *testing.T) {
	var columns []string
	for i := range 20 {
		columns = append(columns, fmt.Sprint("a.c", i))
	}
	paired, capped := pairedColumns(append(columns, "u.name", "u.name", "u.city")...)
	const pairsOfShapes = 2
	require.Len(t, paired, pairsOfShapes+MaxFieldPairs)
	require.Contains(t, paired, unordered("u.name", "u.city"))
	require.Equal(t, []string{"PUT /a"}, capped)
}
