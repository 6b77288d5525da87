package fault

import (
	"fmt"
	"slices"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/control/address"
	"github.com/anywriter/anywriter/simnode/internal/quorum/message"
	"github.com/anywriter/anywriter/simnode/internal/storage/service"
	"github.com/anywriter/anywriter/simnode/internal/world/fabric"
)

// Storage injects the faults of heads, storage nodes and zones, which all count from 1. Set its
// fields before the first call. It is safe for concurrent use.
type Storage struct {
	Volume  *service.Volume
	Network *Network
	// External is set if a PostgreSQL server stands for the storage. Every fault then returns ErrNotSimulated.
	External bool
	// Closed reports whether the cluster is closed.
	Closed func() bool
}

// Leader returns the number of the head that has taken over last.
func (s *Storage) Leader() int { return int(s.Volume.Leader()) + 1 }

// UnreachableFrom reports whether the network keeps a node from all heads, from a head that leads
// for other nodes, or from so many storage nodes that the node gets no lease.
func (s *Storage) UnreachableFrom(node int) bool {
	reaches := func(node int, addr fabric.Addr) bool { return !s.Network.fabric.Severed(address.OfNode(node), addr) }
	leader := address.Head(s.Leader()).Addrs[0]
	reachesLeader := func(node int) bool { return reaches(node, leader) }
	if !reachesLeader(node) && slices.ContainsFunc(s.Network.nodes(), reachesLeader) {
		return true
	}
	reached := map[fabric.Kind]int{}
	for _, addr := range address.Storage().Addrs {
		if reaches(node, addr) {
			reached[addr.Kind]++
		}
	}
	return reached[fabric.KindHead] == 0 || reached[fabric.KindStorage] < address.StorageNodes/2
}

// StopNode stops storage node n as a crash would.
func (s *Storage) StopNode(n int) (func(), error) {
	if err := s.checkNode("StopStorage", n); err != nil {
		return nil, err
	}
	id := message.StorageID(n)
	// Stopping and starting a storage node that exists cannot fail.
	_ = s.Volume.StopStorage(id)
	return s.add("stop_storage", n, fmt.Sprintf("storage node %d is stopped", n), func() { _ = s.Volume.StartStorage(id) }), nil
}

// StopAZ stops every storage node of an availability zone.
func (s *Storage) StopAZ(az int) (func(), error) {
	if err := s.checkPart("StopAZ", "AZ", az, address.StorageAZs); err != nil {
		return nil, err
	}
	// Stopping and starting a zone that exists cannot fail.
	_ = s.Volume.StopAZ(az)
	return s.add("stop_az", az, fmt.Sprintf("zone %d is stopped", az), func() { _ = s.Volume.StartAZ(az) }), nil
}

// ReplaceNode wipes storage node n and starts an empty one in its place.
func (s *Storage) ReplaceNode(n int) error {
	if err := s.checkNode("ReplaceStorage", n); err != nil {
		return err
	}
	if err := s.Volume.ReplaceStorage(message.StorageID(n)); err != nil {
		return fmt.Errorf("simnode: %w", err)
	}
	s.Network.registry.MarkEnded(n, "stop_storage")
	s.add("replace_storage", n, fmt.Sprintf("storage node %d is replaced", n), nil)
	return nil
}

// DropRequests makes storage node n lose a share of its requests.
func (s *Storage) DropRequests(n int, share float64) (func(), error) {
	return s.impairNode("FailStorage", "fail_storage", "loss", n, fmt.Sprint("loss=", share), func(l *fabric.Link) { l.Loss = share })
}

// DelayRequests delays every request to storage node n.
func (s *Storage) DelayRequests(n int, delay time.Duration) (func(), error) {
	if delay < 0 {
		return nil, fmt.Errorf("simnode: SlowStorage: the delay must not be negative, got %v", delay)
	}
	return s.impairNode("SlowStorage", "slow_storage", "latency", n, fmt.Sprint("delay=", delay), func(l *fabric.Link) { l.Latency += delay })
}

// KillHead ends the process of head n.
func (s *Storage) KillHead(n int) (func(), error) {
	if err := s.checkHead("KillHead", n); err != nil {
		return nil, err
	}
	return s.add("kill_head", n, fmt.Sprintf("head %d is killed", n), s.Volume.KillHead(uint8(n-1))), nil
}

// FreezeHead stops head n as SIGSTOP would.
func (s *Storage) FreezeHead(n int) (func(), error) {
	if err := s.checkHead("FreezeHead", n); err != nil {
		return nil, err
	}
	return s.add("freeze_head", n, fmt.Sprintf("head %d is frozen", n), s.Volume.FreezeHead(uint8(n-1))), nil
}

// IsolateHead cuts all links of head n.
func (s *Storage) IsolateHead(n int) (func(), error) {
	if err := s.checkHead("IsolateHead", n); err != nil {
		return nil, err
	}
	head := address.Head(n)
	f := Injection{Kind: "isolate_head", Part: n, Text: head.Name}
	return s.Network.AddDisruption("isolate", f, s.Network.fabric.Isolate(head.Addrs[0])), nil
}

// impairNode changes the links from all machines of the cluster to storage node n.
func (s *Storage) impairNode(call, kind, event string, n int, detail string, change func(*fabric.Link)) (func(), error) {
	if err := s.checkNode(call, n); err != nil {
		return nil, err
	}
	var link fabric.Link
	change(&link)
	if err := link.Validate(); err != nil {
		return nil, fmt.Errorf("simnode: %s: %w", call, err)
	}
	to := address.StorageNode(n)
	f := Injection{Kind: kind, Part: n, Text: to.Name + " " + detail}
	return s.Network.AddDisruption(event, f, s.Network.ChangeLinksTo(to.Addrs[0], change)), nil
}

func (s *Storage) add(kind string, part int, text string, undo func()) func() {
	return s.Network.registry.Add(Injection{Kind: kind, Part: part, Text: text}, undo)
}

func (s *Storage) checkNode(call string, n int) error {
	return s.checkPart(call, "storage node", n, address.StorageNodes)
}

func (s *Storage) checkHead(call string, n int) error {
	return s.checkPart(call, "head", n, len(service.HeadAddrs()))
}

// checkPart returns an error unless part n of count parts can take a fault. call names the public method.
func (s *Storage) checkPart(call, part string, n, count int) error {
	switch {
	case s.External:
		return fmt.Errorf("simnode: %s: %w", call, ErrNotSimulated)
	case s.Closed():
		return ErrClosed
	case n < 1 || n > count:
		return fmt.Errorf("simnode: %s: there is no %s %d (1 to %d exist)", call, part, n, count)
	}
	return nil
}
