package meshinstall

import (
	"context"
	"fmt"
	"slices"

	"github.com/anywriter/anywriter/internal/meshrecord"
)

// checkSpock refuses the settings of Spock with which the election fails, or loses commits.
func (in *installation) checkSpock(ctx context.Context) error {
	if i := slices.IndexFunc(in.sessions, func(s *session) bool { return s.Report.IsSpockReadOnly }); i >= 0 {
		return fmt.Errorf("nothing was changed: spock.readonly is on for %s; reset that setting, "+
			"and use default_transaction_read_only to keep the writes from a server", in.sessions[i].Name)
	}
	i := slices.IndexFunc(in.sessions, func(s *session) bool { return s.Report.DiscardsFailed })
	if i < 0 {
		return nil
	}
	refusal := fmt.Errorf("%s discards a transaction that it can't apply, and could then get the writes without that commit; "+
		"set spock.exception_behaviour = sub_disable on all servers, and run the command again", in.sessions[i].Name)
	if !slices.ContainsFunc(in.sessions, func(s *session) bool { return !s.Created }) {
		return fmt.Errorf("nothing was changed: %w", refusal)
	}
	// The table must leave the replication sets before the operator sets sub_disable. Otherwise the next change of a
	// record would disable the subscriptions.
	err := in.onEach(ctx, func(ctx context.Context, s *session) error {
		return s.exec(ctx, begin+meshrecord.LeaveSpockSetsSQL+"commit")
	})
	if err != nil {
		return err
	}
	return fmt.Errorf("the table %s is in no replication set now, but %w", meshrecord.Table, refusal)
}
