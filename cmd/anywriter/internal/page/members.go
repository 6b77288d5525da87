package page

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/anywriter/anywriter/internal/friend"
	"github.com/anywriter/anywriter/simnode"
)

// memberTimeout bounds a change of members or the start of a node, which a fault of the storage can hold up.
const memberTimeout = 15 * time.Second

func addNode(sim *simnode.Sim) error {
	if err := friend.Of(sim).CheckAddable(sim); err != nil {
		return err
	}
	return withMemberTimeout("no node was added", func(ctx context.Context) error {
		_, err := sim.AddNode(ctx)
		return err
	})
}

func removeNode(sim *simnode.Sim, n *simnode.Node) error {
	if err := friend.Of(sim).CheckRemovable(sim, n); err != nil {
		return err
	}
	return withMemberTimeout(nodeName(n)+" was not removed", func(ctx context.Context) error { return sim.RemoveNode(ctx, n.Number()) })
}

// withMemberTimeout runs a step that waits for the cluster. failure begins the error if the time runs out.
func withMemberTimeout(failure string, step func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(context.Background(), memberTimeout)
	defer cancel()
	err := step(ctx)
	if errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("%s: the cluster didn't respond within %v; end the faults, and try again", failure, memberTimeout)
	}
	return err
}
