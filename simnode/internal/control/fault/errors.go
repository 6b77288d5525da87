package fault

import "errors"

// The errors of a cluster that can't take a fault. Package simnode exports them.
var (
	ErrClosed       = errors.New("simnode: the cluster is closed")
	ErrNotSimulated = errors.New("with Config.Postgres a PostgreSQL server stands for caches and storage")
)

// ErrOutage refuses a change of members that would only wait for an outage to end.
var ErrOutage = errors.New("this outage")
