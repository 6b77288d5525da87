package core

import "time"

// Aurora is a node as an instance of Aurora PostgreSQL. Its methods are safe for concurrent use.
// A share lies between 0 and 1, and a storage node counts from 0.
type Aurora interface {
	// Name is the identifier of the instance.
	Name() string
	// System is the system identifier of the cluster.
	System() int64
	// Instances lists all instances.
	Instances() []Instance
	// StorageNodes counts the storage nodes of the volume.
	StorageNodes() int
	// Crash restarts the instance without a failover. It doesn't wait.
	Crash()
	// FailReplication drops a share of what goes to a replica, or to all if name is "".
	FailReplication(name string, share float64, lasts time.Duration)
	// FailStorage drops a share of the requests to a storage node.
	FailStorage(node int, share float64, lasts time.Duration)
	// CongestStorage delays a share of the requests to a storage node.
	CongestStorage(node int, share float64, lasts, least, most time.Duration)
}

// Instance is a row of aurora_replica_status().
type Instance struct {
	Name string
	// Session tells one life of a replica from the others. It is empty for the writer.
	Session string
	// Applied is the last LSN in its cache.
	Applied uint64
	// Lag is the age of the oldest commit that a replica lacks.
	Lag time.Duration
	// Heard is when the cluster has last heard from it.
	Heard time.Time
}

// Aurora returns the instance that the session runs on; nil if the node is none.
func (c *Context) Aurora() Aurora {
	if c == nil {
		return nil
	}
	if b, ok := c.Backend.(interface{ Aurora() Aurora }); ok {
		return b.Aurora()
	}
	return nil
}

// Standby reports whether the session runs on a replica.
func (c *Context) Standby() bool {
	if c == nil || c.Setting == nil {
		return false
	}
	value, _ := c.Setting("in_hot_standby")
	return value == "on"
}
