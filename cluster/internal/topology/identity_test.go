package topology

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCompareIdentities(t *testing.T) {
	c := &Topology{}
	for i := range 3 {
		c.nodes = append(c.nodes, &Node{index: i, addr: string(rune('a' + i))})
	}
	c.view.Store(&view{nodes: c.nodes})
	a := identity{engine: "postgres", cluster: "x", node: "1"}
	c.nodes[0].known = a
	dup, stranger := c.compare(c.nodes[1], a)
	require.Same(t, c.nodes[0], dup)
	require.Nil(t, stranger)
	dup, stranger = c.compare(c.nodes[1], identity{engine: "postgres", cluster: "x", node: "2"})
	require.Nil(t, dup)
	require.Nil(t, stranger)
	_, stranger = c.compare(c.nodes[1], identity{engine: "postgres", cluster: "y", node: "1"})
	require.NotNil(t, stranger)
	require.Equal(t, Mismatch{NodeA: "a", ClusterA: "x", NodeB: "b", ClusterB: "y"}, *stranger)
	_, stranger = c.compare(c.nodes[1], identity{engine: "postgres"})
	require.Nil(t, stranger, "an identity that isn't known fits everywhere")
	c.mixed = true
	_, stranger = c.compare(c.nodes[1], identity{engine: "postgres", cluster: "y", node: "1"})
	require.Nil(t, stranger)
	for joined, met := range map[standing][]standing{
		member: {member, retiring}, joining: {member, joining}, retiring: {member, retiring}, leaving: nil,
	} {
		for other := range leaving + 1 {
			c.nodes[1].membership.Store(uint32(joined))
			c.nodes[0].membership.Store(uint32(other))
			dup, _ = c.compare(c.nodes[1], a)
			require.Equal(t, slices.Contains(met, other), dup != nil, "%d looks at %d", joined, other)
		}
	}
	c.nodes[0].membership.Store(uint32(member))
	c.nodes[1].membership.Store(uint32(member))
	c.nodes[0].duplicateOf.Store(c.nodes[2])
	dup, _ = c.compare(c.nodes[1], a)
	require.Nil(t, dup, "a duplicate isn't anybody's original")
}
