package simnode

import (
	"context"

	"github.com/anywriter/anywriter/simnode/internal/control/faultsql"
)

// sqlCluster implements faultsql.Cluster.
type sqlCluster struct{ *Sim }

func (c sqlCluster) Nodes() (nodes []faultsql.Node) {
	for _, n := range c.Sim.Nodes() {
		nodes = append(nodes, sqlNode{n})
	}
	return nodes
}

func (c sqlCluster) AddNode(ctx context.Context) (int, error) {
	n, err := c.Sim.AddNode(ctx)
	if err != nil {
		return 0, err
	}
	return n.number, nil
}

func (c sqlCluster) CheckAddable() error { return c.addableNow() }

func (c sqlCluster) CheckRemovable(n int) error { return c.removableNow(c.Node(n)) }

func (c sqlCluster) HoldJobs() error {
	_, err := c.Sim.HoldJobs()
	return err
}

func (c sqlCluster) StorageRows() (rows []faultsql.StorageRow) {
	for _, n := range c.Storage() {
		rows = append(rows, faultsql.StorageRow{
			Number: n.Number, AZ: n.AZ, Running: n.Running, Refilling: n.Refilling, Stored: n.Stored, Complete: n.Complete,
		})
	}
	return rows
}

func (c sqlCluster) HeadRows() (rows []faultsql.HeadRow) {
	for _, h := range c.Heads() {
		rows = append(rows, faultsql.HeadRow{Number: h.Number, State: h.State.String(), Leads: h.Leads})
	}
	return rows
}

// sqlNode implements faultsql.Node. It drops each Undo, because the registry of faults keeps it.
type sqlNode struct{ *Node }

func (n sqlNode) Kill() { n.Node.Kill() }

func (n sqlNode) Freeze() { n.Node.Freeze() }

func (n sqlNode) Isolate() { n.Node.Isolate() }

func (n sqlNode) SetReadOnly() { n.Node.SetReadOnly() }

func (n sqlNode) WaitReady(ctx context.Context) error { return n.waitReady(ctx) }

func (n sqlNode) Drain(ctx context.Context) error {
	_, err := n.Node.Drain(ctx)
	return err
}

func (n sqlNode) SetMaxConnections(limit int) error {
	_, err := n.Node.SetMaxConnections(limit)
	return err
}

func (n sqlNode) Row() faultsql.NodeRow {
	status, writer := n.Status(), n.sim.Writer()
	return faultsql.NodeRow{
		Addr: n.Addr(), State: status.State.String(), Err: status.Err, Frozen: status.State == StateFrozen,
		ReadOnly:    n.readOnly.Load() > 0 || writer != nil && writer != n.Node,
		Connections: status.Connections, Applied: status.Applied,
	}
}
