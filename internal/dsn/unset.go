package dsn

import (
	"cmp"
	"time"
)

// explicitKeys says which keys the application has set, among those that behave differently while they are
// unset. The field of Settings for an unset key holds the value that the driver falls back on.
type explicitKeys struct {
	balancer, writerOrder, failoverDelay, maxConnsPerNode, minIdle     bool
	acquireTimeout, dialTimeout, retryMaxAttempts, fenceResolveTimeout bool
	outageWait                                                         bool
	// preferStandby is the result of PrefersOneStandby. Applications see it as a value of ReadFrom.
	preferStandby bool
}

// None stands for min_idle=0 or failover_delay=0 where zero means that the key is unset.
const None = -1

// The values that the driver falls back on.
const (
	// DefaultBalancer compares the load of two random nodes.
	DefaultBalancer = "p2c"
	// defaultFailoverDelay outlasts the usual stalls of a disk, a virtual machine or a network path, and
	// three retransmissions of a lost packet.
	defaultFailoverDelay = 3 * time.Second
	// DefaultMaxConnsPerNode lets six programs with short statements share the 100 connections that
	// PostgreSQL allows by default.
	DefaultMaxConnsPerNode = 16
	// defaultMinIdle keeps connections for the first operations after a failover, while more are dialed.
	defaultMinIdle = 2
	// defaultAcquireTimeout is enough to move to another writer, and short enough to answer
	// a user when no node is available.
	defaultAcquireTimeout = time.Second
	// defaultOutageWait outlasts the slowest usual failover: Amazon RDS needs up to two minutes, and a
	// PgBouncer in front of it adds up to 30 s.
	defaultOutageWait = 150 * time.Second
	// defaultDialTimeout covers a dial with TLS and a password, which takes eight round trips and
	// may lose a packet or two.
	defaultDialTimeout = 10 * time.Second
	// defaultRetryMaxAttempts wait for about 3 s: longer than a dead node's reservations live.
	defaultRetryMaxAttempts = 30
	// defaultFenceResolveTimeout is the longest that a frozen node may stay undetected.
	defaultFenceResolveTimeout = 2 * time.Second
)

// WithFallbacks takes settings in which an unset key's field is zero, as applications see them. It returns
// settings as Parse does.
func (s Settings) WithFallbacks() Settings {
	set := &s.explicit
	s.Balancer, set.balancer = orFallback(s.Balancer, DefaultBalancer)
	s.WriterOrder, set.writerOrder = orFallback(s.WriterOrder, WritersByIdentity)
	s.FailoverDelay, set.failoverDelay = orFallback(s.FailoverDelay, defaultFailoverDelay)
	s.MaxConnsPerNode, set.maxConnsPerNode = orFallback(s.MaxConnsPerNode, DefaultMaxConnsPerNode)
	s.MinIdle, set.minIdle = orFallback(s.MinIdle, defaultMinIdle)
	s.AcquireTimeout, set.acquireTimeout = orFallback(s.AcquireTimeout, defaultAcquireTimeout)
	s.OutageWait, set.outageWait = orFallback(s.OutageWait, defaultOutageWait)
	s.DialTimeout, set.dialTimeout = orFallback(s.DialTimeout, defaultDialTimeout)
	s.RetryMaxAttempts, set.retryMaxAttempts = orFallback(s.RetryMaxAttempts, defaultRetryMaxAttempts)
	s.FenceResolveTimeout, set.fenceResolveTimeout = orFallback(s.FenceResolveTimeout, defaultFenceResolveTimeout)
	if s.ReadFrom == targetPreferStandby {
		s.ReadFrom, set.preferStandby = ReadFromPreferReplicas, true
	}
	if s.FailoverDelay == None {
		s.FailoverDelay = 0
	}
	if s.MinIdle == None {
		s.MinIdle = 0
	}
	s.MinIdle = min(s.MinIdle, s.MaxConnsPerNode)
	return s
}

func orFallback[T comparable](value, fallback T) (_ T, isSet bool) {
	var unset T
	return cmp.Or(value, fallback), value != unset
}

// WithoutFallbacks is the inverse of WithFallbacks.
func (s Settings) WithoutFallbacks() Settings {
	set := s.explicit
	s.Balancer = ifSet(set.balancer, s.Balancer)
	s.WriterOrder = ifSet(set.writerOrder, s.WriterOrder)
	s.FailoverDelay = ifSet(set.failoverDelay, cmp.Or(s.FailoverDelay, None))
	s.MaxConnsPerNode = ifSet(set.maxConnsPerNode, s.MaxConnsPerNode)
	s.MinIdle = ifSet(set.minIdle, cmp.Or(s.MinIdle, None))
	s.AcquireTimeout = ifSet(set.acquireTimeout, s.AcquireTimeout)
	s.OutageWait = ifSet(set.outageWait, s.OutageWait)
	s.DialTimeout = ifSet(set.dialTimeout, s.DialTimeout)
	s.RetryMaxAttempts = ifSet(set.retryMaxAttempts, s.RetryMaxAttempts)
	s.FenceResolveTimeout = ifSet(set.fenceResolveTimeout, s.FenceResolveTimeout)
	if set.preferStandby {
		s.ReadFrom = targetPreferStandby
	}
	return s
}

func ifSet[T any](isSet bool, value T) (unset T) {
	if isSet {
		return value
	}
	return unset
}

// BalancerNamed reports whether the application has named a balancer.
func (s *Settings) BalancerNamed() bool { return s.explicit.balancer }

// WriterOrderNamed reports whether the application has set WriterOrder, to whatever value.
func (s *Settings) WriterOrderNamed() bool { return s.explicit.writerOrder }

// FailoverDelayNamed reports whether the application has set FailoverDelay, to whatever value.
func (s *Settings) FailoverDelayNamed() bool { return s.explicit.failoverDelay }

// ConnsLimited reports whether the application has set MaxConnsPerNode. If it hasn't, the pools
// of a sql.DB may exceed it.
func (s *Settings) ConnsLimited() bool { return s.explicit.maxConnsPerNode }

// KeepsWarm reports whether the application has asked for idle connections. The fallback of MinIdle asks for none.
func (s *Settings) KeepsWarm() bool { return s.explicit.minIdle && s.MinIdle > 0 }

// AcquireLimited reports whether the application has set AcquireTimeout. If it hasn't,
// an operation waits for a free connection for as long as its context allows.
func (s *Settings) AcquireLimited() bool { return s.explicit.acquireTimeout }

// OutageWaitNamed reports whether the application has set OutageWait, to whatever value.
func (s *Settings) OutageWaitNamed() bool { return s.explicit.outageWait }

// DialLimited reports whether the application has set DialTimeout. If it hasn't, a login may
// take longer while an operation waits for it.
func (s *Settings) DialLimited() bool { return s.explicit.dialTimeout }

// AttemptsLimited reports whether the application has set RetryMaxAttempts. If it hasn't,
// conflicts of a statement with a deadline don't count.
func (s *Settings) AttemptsLimited() bool { return s.explicit.retryMaxAttempts }

// FenceResolveLimited reports whether the application has set FenceResolveTimeout. If it
// hasn't, the caller's deadline may prolong it.
func (s *Settings) FenceResolveLimited() bool { return s.explicit.fenceResolveTimeout }
