package session

import (
	"cmp"
	"context"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/cache/occupancy"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/schema/privilege"
	"github.com/anywriter/anywriter/simnode/internal/server/setting"
)

// enterDatabase logs in to the database that the client has named.
func (s *Session) enterDatabase(ctx context.Context) error {
	s.db.occupant = occupancy.Occupant{Role: s.start.User, End: s.start.Terminate, PID: s.start.PID}
	changed, err := s.cfg.Occupancy.Enter(ctx, s.start.Database, &s.db.occupant)
	if err != nil {
		return err
	}
	if err = s.db.catchUp(ctx, changed); err == nil {
		err = s.identity.withCatalog(s.admit)
	}
	if err == nil {
		err = s.identity.withCatalog(s.logIn)
	}
	if err != nil {
		s.db.occupant.Leave(0)
	}
	return err
}

// admit finds the session's database, unless that takes no such client.
func (s *Session) admit(r catalog.Reader) error {
	d, err := catalog.FindDatabase(r, s.start.Database)
	if err != nil {
		return err
	}
	if !d.AllowsConnections() {
		return sqlerr.New("55000", "database \"%s\" is not currently accepting connections", d.Name)
	}
	if limit := d.ConnectionLimit(); limit >= 0 && privilege.Of(r, s.start.User) != nil {
		if others, _ := s.db.occupant.Others(d.Name); len(others) >= limit {
			return sqlerr.New("53300", "too many connections for database \"%s\"", d.Name)
		}
	}
	s.db.oid = d.OID
	return nil
}

// logIn applies what ALTER ROLE and ALTER DATABASE have set, and then the client's own settings.
func (s *Session) logIn(r catalog.Reader) error {
	s.identity.bindRole(r, s.start.User)
	begin := func(name, value string) error {
		switch strings.ToLower(name) {
		case setting.KeyAuthorized:
			return nil // as in PostgreSQL, the login decides
		case setting.KeyCurrentRole:
			if err := s.identity.takeRole(setting.KeyCurrentRole, value, false); err != nil {
				return err
			}
		}
		return s.settings.Begin(name, value)
	}
	if privilege.Limited(r, s.start.User) {
		s.identity.noteSuperuser(r, s.start.User, false)
	}
	for _, option := range catalog.SessionDefaults(r, s.db.oid, catalog.RoleOID(s.cfg.Roles, r, s.start.User)) {
		name, value, _ := strings.Cut(option, "=")
		_ = begin(name, value) // a default that no longer holds keeps no client out
	}
	for _, p := range s.start.Settings {
		if err := cmp.Or(s.policy.checkSetting(p.Name, false), s.identity.maySet(strings.ToLower(p.Name)), begin(p.Name, p.Value)); err != nil {
			return err
		}
	}
	return nil
}
