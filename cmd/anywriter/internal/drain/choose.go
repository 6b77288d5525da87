package drain

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/cmd/anywriter/internal/mesh"
	"github.com/anywriter/anywriter/cmd/anywriter/internal/status"
	"github.com/anywriter/anywriter/internal/engine"
)

// findServer returns the address of the server to drain. It asks the driver, so that the command and the
// programs agree on the primary and on the engine.
func findServer(ctx context.Context, c Config) (mesh.Address, error) {
	config := c.Cluster
	config.Settings.CommitFence = "off"     // the role may lack the fence's table
	config.Settings.TargetSessionAttrs = "" // it may hide the primary
	if c.Host != "" {
		config.Nodes = slices.DeleteFunc(slices.Clone(config.Nodes), func(n cluster.NodeConfig) bool { return n.Name != c.Host })
	}
	observer, err := status.Open(ctx, config)
	if err != nil {
		return mesh.Address{}, err
	}
	defer observer.Close()
	observer.Settle(ctx, c.Timeout)
	name, err := choose(status.Of(observer.Stats(), time.Now()).Nodes, c.Host)
	if err != nil {
		return mesh.Address{}, err
	}
	for _, n := range config.Nodes {
		if n.Name == name {
			return mesh.Address{Name: n.Name, Conn: n.Conn}, nil
		}
	}
	return mesh.Address{}, fmt.Errorf("the primary is %s, which was discovered; list it in the data source name", name)
}

// choose returns the address of the node to drain: host, or the primary if host is empty.
func choose(nodes []status.Node, host string) (string, error) {
	var candidates, others []string
	for _, n := range nodes {
		profile, _ := engine.ByName(n.Engine)
		isPrimary := n.Role == cluster.RoleWriter && !n.Stats.Reserve && n.Stats.SameAs == ""
		switch {
		case !status.Usable(n.Stats):
			others = append(others, n.Addr+": "+n.Note)
		case !profile.CanDrain():
			return "", fmt.Errorf("the engine of %s is %s, but the driver looks for a drain only on PostgreSQL and its meshes", n.Addr, n.Engine)
		case n.Addr == host, host == "" && isPrimary:
			candidates = append(candidates, n.Addr)
		default:
			others = append(others, n.Addr+": "+cmp.Or(n.Note, "gets no writes"))
		}
	}
	switch {
	case len(candidates) == 1:
		return candidates[0], nil
	case len(candidates) > 1:
		return "", fmt.Errorf("several servers take writes: %s; name one with --host", strings.Join(candidates, ", "))
	case host != "":
		return "", fmt.Errorf("the server can't be used: %s", strings.Join(others, "; "))
	default:
		return "", fmt.Errorf("found no primary: %s; to drain a standby, name it with --host", strings.Join(others, "; "))
	}
}
