package cluster

import "context"

// whyUnproven returns why the session's idle connection has failed its test. If the server
// has ended the session because of a limit on its transaction, another attempt would end alike.
func (s *Session) whyUnproven(ctx context.Context) error {
	if said := s.conn.LastError; said != nil && (said.Code == "25P03" || said.Code == "25P04") {
		return &OpError{Node: s.Node(), SQLState: said.Code, Outcome: DefinitelyAborted, Attempts: 1, Err: said}
	}
	return withReason(errUnproven, ctx.Err())
}
