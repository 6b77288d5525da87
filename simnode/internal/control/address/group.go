package address

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/quorum/message"
	"github.com/anywriter/anywriter/simnode/internal/storage/service"
	"github.com/anywriter/anywriter/simnode/internal/world/fabric"
)

// The volume has StorageNodes storage nodes in StorageAZs availability zones. The quorums (4 to
// write, 3 to read) depend on these numbers.
const (
	StorageNodes = 6
	StorageAZs   = 3
)

// OfNode returns the address of database node n, counted from 1.
func OfNode(n int) fabric.Addr { return fabric.Addr{Kind: fabric.KindNode, ID: uint16(n)} }

// OfClients returns the address that all clients share.
func OfClients() fabric.Addr { return fabric.Addr{Kind: fabric.KindClient, ID: 1} }

// Group is a named set of addresses. The zero value is empty.
type Group struct {
	Name  string
	Addrs []fabric.Addr
}

// String returns the name, such as "node 2".
func (g Group) String() string { return cmp.Or(g.Name, "nowhere") }

// Node returns the group of database node n.
func Node(n int) Group { return Group{fmt.Sprintf("node %d", n), []fabric.Addr{OfNode(n)}} }

// Clients returns the group of all clients.
func Clients() Group { return Group{"clients", []fabric.Addr{OfClients()}} }

// Storage returns the group of all heads and storage nodes.
func Storage() Group {
	addrs := service.HeadAddrs()
	for id := range StorageNodes {
		addrs = append(addrs, service.StorageAddr(message.StorageID(id+1)))
	}
	return Group{"storage", addrs}
}

// StorageNode returns the group of storage node n, counted from 1.
func StorageNode(n int) Group {
	return Group{fmt.Sprintf("storage node %d", n), []fabric.Addr{service.StorageAddr(message.StorageID(n))}}
}

// Head returns the group of head n, counted from 1. It has no address if there is no such head.
func Head(n int) Group {
	g := Group{Name: fmt.Sprintf("head %d", n)}
	if addrs := service.HeadAddrs(); n >= 1 && n <= len(addrs) {
		g.Addrs = []fabric.Addr{addrs[n-1]}
	}
	return g
}

// Union returns one group with the addresses and the names of all groups.
func Union(groups ...Group) Group {
	var addrs []fabric.Addr
	names := make([]string, len(groups))
	for i, g := range groups {
		names[i], addrs = g.String(), append(addrs, g.Addrs...)
	}
	return Group{strings.Join(names, ", "), addrs}
}

// Complement returns the storage and the given nodes, except those that share an address with g.
func Complement(g Group, nodes []int) Group {
	all := []Group{Storage()}
	for _, n := range nodes {
		all = append(all, Node(n))
	}
	return Union(slices.DeleteFunc(all, func(other Group) bool { return slices.ContainsFunc(other.Addrs, g.Contains) })...)
}

// Contains reports whether addr is in the group.
func (g Group) Contains(addr fabric.Addr) bool { return slices.Contains(g.Addrs, addr) }

// AimedAt returns the numbers of the nodes that a fault between two groups is aimed at. Those are the nodes of the
// smaller group, such as the one node that is cut off from the rest. They are the nodes of both groups if the groups
// are of one size, or if the smaller has no node.
func AimedAt(a, b Group) []int {
	if len(a.Addrs) > len(b.Addrs) {
		a, b = b, a
	}
	if nodes := a.nodes(); nodes != nil && len(a.Addrs) < len(b.Addrs) {
		return nodes
	}
	return Union(a, b).nodes()
}

func (g Group) nodes() (numbers []int) {
	for _, addr := range g.Addrs {
		if addr.Kind == fabric.KindNode {
			numbers = append(numbers, int(addr.ID))
		}
	}
	return numbers
}
