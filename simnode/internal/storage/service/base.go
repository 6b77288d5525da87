package service

import (
	"context"
	"fmt"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/quorum/checkpoint"
	"github.com/anywriter/anywriter/simnode/internal/storage/volume"
)

// Base returns what another volume needs to begin with all that is durable in this one. While no
// head leads, it waits.
func (v *Volume) Base(ctx context.Context) (*checkpoint.Checkpoint, error) {
	vdl := v.VDL()
	for {
		var base *checkpoint.Checkpoint
		for _, h := range v.heads {
			h.ask(func() {
				if base == nil && h.machine != nil && h.machine.Head() != nil && h.machine.Head().Log().Settled() >= vdl {
					base = h.machine.Head().Log().Fold().Base()
				}
			})
		}
		if base != nil {
			return base, nil
		}
		select {
		case <-time.After(v.cfg.Clock.Sleep(volume.Retry)):
		case <-v.supervisors.quit:
			return nil, ErrClosed
		case <-ctx.Done():
			return nil, fmt.Errorf("storage: no head has the whole log: %w", context.Cause(ctx))
		}
	}
}
