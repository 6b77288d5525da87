package service

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/quorum/message"
	"github.com/anywriter/anywriter/simnode/internal/storage/volume"
	"github.com/anywriter/anywriter/simnode/internal/world/fabric"
)

// ErrClosed is returned by a call that waits while the volume is closed.
var ErrClosed = errors.New("storage: the volume is closed")

// operatorAddr is the supervisor of no node.
func operatorAddr() fabric.Addr { return fabric.Addr{Kind: fabric.KindSupervisor} }

// Reconfigure makes these nodes the members (rule 17), and returns when the Config record is
// durable. It writes none if they are the members already. Calls take turns. If ctx ends first,
// the record may still be written.
func (v *Volume) Reconfigure(ctx context.Context, members []txlog.NodeID) error {
	if err := validateMembers(members); err != nil {
		return err
	}
	select {
	case v.operator <- struct{}{}:
		defer func() { <-v.operator }()
	case <-ctx.Done():
		return fmt.Errorf("storage: the members were not changed: %w", context.Cause(ctx))
	}
	answers := make(chan message.Configured, message.Heads)
	defer v.cfg.Fabric.AttachDirect(operatorAddr(), func(_ fabric.Addr, payload []byte) {
		m, _ := message.Decode(payload)
		if c, ok := m.(message.Configured); ok && len(answers) < cap(answers) {
			answers <- c
		}
	})()
	// The first request expects nothing: it asks, since an earlier call may have left a record.
	request := message.Reconfigure{Members: slices.Sorted(slices.Values(members))}
	for {
		for _, addr := range HeadAddrs() {
			v.cfg.Fabric.Send(operatorAddr(), addr, message.Encode(request))
		}
		select {
		case c := <-answers:
			// A request of an earlier call may still be on its way, until the epoch has passed it.
			if c.Epoch > v.expected && c.Epoch >= message.Epoch(v.facts.config.Load()) && slices.Equal(c.Members, request.Members) {
				return nil
			}
			request.Expect = max(request.Expect, c.Epoch)
			v.expected = max(v.expected, request.Expect)
		case <-time.After(v.cfg.Clock.Sleep(volume.Retry)):
		case <-v.supervisors.quit:
			return ErrClosed
		case <-ctx.Done():
			return fmt.Errorf("storage: the change of members is not durable yet: %w", context.Cause(ctx))
		}
	}
}

func validateMembers(members []txlog.NodeID) error {
	if len(members) == 0 {
		return errors.New("storage: the list of members is empty, at least one node is required")
	}
	for i, m := range members {
		if m == 0 || slices.Contains(members[:i], m) {
			return fmt.Errorf("storage: member %d is not valid: members are different numbers from 1", m)
		}
	}
	return nil
}
