package handover

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/anywriter/anywriter/cmd/anywriter/internal/mesh"
	"github.com/anywriter/anywriter/cmd/anywriter/internal/mesh/schema"
	"github.com/anywriter/anywriter/cmd/anywriter/internal/mesh/sequence"
	"github.com/anywriter/anywriter/internal/meshrecord"
)

// database is one mesh, with what a handover has read of it. Its maps have an entry for each member's name.
type database struct {
	*mesh.Mesh
	// members is Servers without one-way subscribers, and without servers that have yet to join.
	members []*mesh.Server
	// writer is the last writer when the command began, or nil if that server isn't among Servers.
	writer    *mesh.Server
	notes     map[string]note
	schemas   map[string]schema.Schema
	sequences map[string]sequence.Set
}

// newDatabase takes ownership of the mesh. With hasLostServer, a server also counts as a member if its only links are with
// the lost server.
func newDatabase(m *mesh.Mesh, hasLostServer bool) *database {
	d := &database{Mesh: m, writer: m.LastWriter(), notes: map[string]note{}, schemas: map[string]schema.Schema{}, sequences: map[string]sequence.Set{}}
	for _, s := range m.Servers {
		if m.IsMember(s) || hasLostServer && isLinkedBothWays(s) {
			d.members = append(d.members, s)
		}
	}
	return d
}

func isLinkedBothWays(s *mesh.Server) bool {
	return len(s.Links.Slots) > 0 && len(s.Links.Subscriptions) > 0
}

func (d *database) isMesh() bool { return slices.ContainsFunc(d.members, isLinkedBothWays) }

// reserves returns the members other than one server, without those that are overtaken.
func (d *database) reserves(of *mesh.Server) []*mesh.Server {
	return slices.DeleteFunc(slices.Clone(d.members), func(s *mesh.Server) bool { return s == of || d.IsOvertaken(s) })
}

func (d *database) checkTable(context.Context) error {
	for _, s := range d.members {
		switch {
		case s.Report.Access == meshrecord.Absent:
			return fmt.Errorf("%s lacks the table %s, in which the servers record their writer; run anywriter mesh install", s.Name, meshrecord.Table)
		case s.Report.Record.IsLater():
			return fmt.Errorf("%s has %s; upgrade the command", s.Name, s.Report.Describe())
		}
	}
	return nil
}

// lockKey is "anywrite" in ASCII. The lock ends with the session, so a killed run leaves none.
const lockKey = 0x616e797772697465

func (d *database) lock(ctx context.Context) error {
	for _, s := range d.members {
		locked, err := mesh.Value[bool](ctx, s, "select pg_try_advisory_lock($1::int8)", int64(lockKey))
		if err != nil {
			return err
		}
		if !locked {
			holder, _ := s.DescribeSessions(ctx, "select pid from pg_locks where locktype = 'advisory' and classid::int8 << 32 | objid::int8 = $1::int8", int64(lockKey))
			return fmt.Errorf("another mesh handover is running, with %s on %s", holder, s.Name)
		}
	}
	return nil
}

func (d *database) readCatalogs(ctx context.Context) (err error) {
	for _, s := range d.members {
		if d.schemas[s.Name], err = mesh.Value[schema.Schema](ctx, s, schema.SQL); err != nil {
			return err
		}
		if d.sequences[s.Name], err = sequence.ReadDefinitions(ctx, s.Query); err != nil {
			return err
		}
	}
	return nil
}

// needPrivileges collects the grants that the role lacks. It requires the same privileges on all members, because any of
// them may be the successor in the next handover.
func (d *database) needPrivileges(ctx context.Context, grants *mesh.Grants) error {
	for _, s := range d.members {
		set := d.sequences[s.Name]
		err := grants.Need(ctx, s, altersSystem, mesh.Executes("pg_reload_conf"), mesh.Owns(meshrecord.Table),
			mesh.OnRelations("SELECT", append(set.Names(), set.Tables()...)), mesh.SeesAllRows(set.Tables()), mesh.OnRelations("UPDATE", set.Names()))
		if err != nil {
			return err
		}
	}
	return nil
}

// checkWriterHasStayed fails if another writer has been recorded since the command began.
func (d *database) checkWriterHasStayed(ctx context.Context) error {
	if err := d.Refresh(ctx); err != nil {
		return err
	}
	if d.LastWriter() != d.writer {
		return errors.New("the writes have moved meanwhile; run the command again")
	}
	return nil
}
