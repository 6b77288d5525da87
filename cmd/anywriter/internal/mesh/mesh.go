package mesh

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/anywriter/anywriter/internal/meshrecord"
)

// Mesh is one database on the primaries of a list. It isn't safe for concurrent use.
type Mesh struct {
	Database string
	// Servers is in the order of the list.
	Servers []*Server
}

// Open connects to all addresses, and reads the servers' links. It skips standbys, and second addresses of a
// server. The caller must close the mesh.
func Open(ctx context.Context, addresses []Address, timeout time.Duration) (*Mesh, error) {
	m := &Mesh{}
	for _, a := range addresses {
		if err := m.add(ctx, a, timeout); err != nil {
			m.Close()
			return nil, err
		}
	}
	if err := m.ReadLinks(ctx); err != nil {
		m.Close()
		return nil, err
	}
	return m, nil
}

func (m *Mesh) add(ctx context.Context, a Address, timeout time.Duration) error {
	s, err := Connect(ctx, a, timeout)
	if err != nil {
		return err
	}
	err = s.Refresh(ctx)
	isSame := func(o *Server) bool { return o.Report.System == s.Report.System && o.Report.Run == s.Report.Run }
	if isStandby := s.Report.Position == 0; err != nil || isStandby || slices.ContainsFunc(m.Servers, isSame) {
		s.Close()
		return err
	}
	m.Servers = append(m.Servers, s)
	m.Database, err = Value[string](ctx, s, "select current_database()")
	return err
}

// Close ends all sessions.
func (m *Mesh) Close() {
	for _, s := range m.Servers {
		s.Close()
	}
}

// Refresh reads each server's Report again.
func (m *Mesh) Refresh(ctx context.Context) error {
	for _, s := range m.Servers {
		if err := s.Refresh(ctx); err != nil {
			return err
		}
	}
	return nil
}

// Named returns the server with a name, or nil.
func (m *Mesh) Named(name string) *Server {
	if i := slices.IndexFunc(m.Servers, func(s *Server) bool { return s.Name == name }); i >= 0 {
		return m.Servers[i]
	}
	return nil
}

// Others returns all servers but one.
func (m *Mesh) Others(s *Server) []*Server {
	return slices.DeleteFunc(slices.Clone(m.Servers), func(o *Server) bool { return o == s })
}

// Term returns the latest term in any record, or 0 if no writer has been recorded.
func (m *Mesh) Term() uint64 { return meshrecord.LatestTerm(m.Servers, recordOf) }

func recordOf(s *Server) meshrecord.Record { return s.Report.Record }

// LastWriter returns the writer of the latest term, even if it has restarted or stepped down since. It returns
// nil if that server isn't listed, or there are no records.
func (m *Mesh) LastWriter() *Server {
	term := m.Term()
	for _, s := range m.Servers {
		if s.Report.Record.WasWriterOf(term) {
			return s
		}
	}
	return nil
}

// LatestMove returns the latest move that any record shows, or zero.
func (m *Mesh) LatestMove() meshrecord.Move { return meshrecord.LatestMove(m.Servers, recordOf) }

// IsOvertaken reports whether a reserve may keep older rows than the writer.
func (m *Mesh) IsOvertaken(s *Server) bool {
	writer, r := m.LastWriter(), s.Report.Record
	hasResubscribed := r.HasDeserted(m.Term()) && writer != nil && s.SubscribesTo(writer)
	return s != writer && (r.IsOvertaken(m.LatestMove()) || hasResubscribed)
}

// IsMember reports whether a server belongs to the mesh: another server subscribes to it, or its record shows that it has
// been a member. A one-way subscriber isn't a member, nor is a server that has yet to join.
func (m *Mesh) IsMember(s *Server) bool {
	return s.Report.Record.HadSubscription || slices.ContainsFunc(m.Servers, func(o *Server) bool { return o.SubscribesTo(s) })
}

// StrayFeeds returns the slots that a server reads on servers which aren't listed.
func (m *Mesh) StrayFeeds(s *Server) []string {
	var slots []string
	for _, o := range m.Others(s) {
		slots = slices.AppendSeq(slots, maps.Keys(o.Links.Slots))
	}
	return meshrecord.Unmatched(s.Links.feeds(), slots)
}

// UnreadSlots returns a server's slots that no listed server reads.
func (m *Mesh) UnreadSlots(s *Server) []string {
	var feeds []string
	for _, o := range m.Others(s) {
		feeds = append(feeds, o.Links.feeds()...)
	}
	return meshrecord.Unmatched(slices.Sorted(maps.Keys(s.Links.Slots)), feeds)
}

// CheckLinked fails unless some servers subscribe to others.
func (m *Mesh) CheckLinked() error {
	switch {
	case len(m.Servers) < 2:
		return errors.New("the data source name lists fewer than two primary servers; list all servers of the mesh")
	case !slices.ContainsFunc(m.Servers, func(s *Server) bool { return len(m.StrayFeeds(s)) < len(s.Links.Subscriptions) }):
		return errors.New("the servers show no subscriptions to each other; the command works with PostgreSQL's own subscriptions, pglogical and Spock")
	default:
		return nil
	}
}

// CheckComplete fails if the list seems to lack a member: each listed member has both a subscription to an unlisted server
// and a slot that no listed server reads.
func (m *Mesh) CheckComplete() error {
	var slot string
	for _, s := range m.Servers {
		if !m.IsMember(s) {
			continue
		}
		unread := m.UnreadSlots(s)
		if len(unread) == 0 || len(m.StrayFeeds(s)) == 0 {
			return nil
		}
		slot = fmt.Sprintf("%s on %s", unread[0], s.Name)
	}
	return fmt.Errorf("the mesh has a server that isn't listed, which reads the slot %s; list all servers of the mesh", slot)
}
