package cluster

import (
	"math"
	"time"

	"github.com/anywriter/anywriter/cluster/internal/topology"
)

// Stat is a snapshot with the methods of pgxpool.Stat. Its figures are sums over the present
// nodes, so a counter drops when a node leaves. Stats has more, and by node.
type Stat struct{ usage topology.Usage }

// Stat returns a snapshot. It may be called at any time, also after Close.
func (c *Cluster) Stat() *Stat { return &Stat{c.topology.Usage()} }

// AcquireCount counts the server connections that were taken, one for each attempt.
func (s *Stat) AcquireCount() int64 { return s.usage.Picks }

// AcquireDuration is EmptyAcquireWaitTime: taking an idle connection isn't timed.
func (s *Stat) AcquireDuration() time.Duration { return s.usage.Waited }

// EmptyAcquireCount counts the connections that had to be waited for, opened or tested.
func (s *Stat) EmptyAcquireCount() int64 { return s.usage.Waits }

// EmptyAcquireWaitTime is the total time of these waits.
func (s *Stat) EmptyAcquireWaitTime() time.Duration { return s.usage.Waited }

// CanceledAcquireCount counts the waits that their context has ended.
func (s *Stat) CanceledAcquireCount() int64 { return s.usage.Canceled }

// AcquiredConns is the number of connections in use.
func (s *Stat) AcquiredConns() int32 { return int32(s.usage.Lent) }

// ConstructingConns is the number of connections that are being opened.
func (s *Stat) ConstructingConns() int32 { return int32(s.usage.Opening) }

// IdleConns is the number of idle connections.
func (s *Stat) IdleConns() int32 { return int32(s.usage.Idle) }

// TotalConns is the sum of AcquiredConns, ConstructingConns and IdleConns.
func (s *Stat) TotalConns() int32 { return s.AcquiredConns() + s.ConstructingConns() + s.IdleConns() }

// MaxConns is max_conns_per_node times the number of nodes.
func (s *Stat) MaxConns() int32 { return int32(min(s.usage.Max, math.MaxInt32)) }

// NewConnsCount counts the connections that were opened, without the probers'.
func (s *Stat) NewConnsCount() int64 { return s.usage.Opened }

// MaxLifetimeDestroyCount counts the connections that were closed at the end of their lifetime.
func (s *Stat) MaxLifetimeDestroyCount() int64 { return s.usage.Aged }

// MaxIdleDestroyCount counts the connections that were closed because they were unused.
func (s *Stat) MaxIdleDestroyCount() int64 { return s.usage.Unused }
