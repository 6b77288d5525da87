package session

import (
	"cmp"
	"slices"
	"strings"
	"sync"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/cache/mvcc"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/schema/privilege"
	"github.com/anywriter/anywriter/simnode/internal/server/setting"
)

// Settings name the session's roles, but a session keeps a role that another one renames or drops.
// So it notes the OID of each created role that it takes, and looks its name up for each statement.

// withCatalog calls f with the transaction if that has a snapshot. Otherwise f sees what the node
// has applied: SET takes no snapshot and waits for no lease.
func (s *Session) withCatalog(f func(catalog.Reader) error) error {
	if s.tx.txn != nil && s.tx.queried {
		return f(s.tx.txn)
	}
	txn := s.newTxn(mvcc.ReadCommitted, true)
	defer txn.Finish()
	txn.SetSnapshot(s.cfg.Node.Applied())
	return f(txn)
}

// logIn applies what ALTER ROLE and ALTER DATABASE have set, and then the client's own settings.
func (s *Session) logIn(r catalog.Reader) error {
	s.bindRole(r, s.start.User)
	begin := func(name, value string) error {
		switch strings.ToLower(name) {
		case setting.KeyAuthorized:
			return nil // as in PostgreSQL, the login decides
		case setting.KeyCurrentRole:
			if err := s.takeRole(setting.KeyCurrentRole, value, false); err != nil {
				return err
			}
		}
		return s.settings.Begin(name, value)
	}
	if privilege.Limited(r, s.start.User) {
		s.noteSuperuser(r, s.start.User, false)
	}
	for _, option := range catalog.SessionDefaults(r, s.database, catalog.RoleOID(s.cfg.Roles, r, s.start.User)) {
		name, value, _ := strings.Cut(option, "=")
		_ = begin(name, value) // a default that no longer holds keeps no client out
	}
	for _, p := range s.start.Settings {
		if err := cmp.Or(s.checkSetting(p.Name, false), s.maySet(strings.ToLower(p.Name)), begin(p.Name, p.Value)); err != nil {
			return err
		}
	}
	return nil
}

// bindRole notes which created role a name means now.
func (s *Session) bindRole(r catalog.Reader, name string) {
	if role := catalog.StoredRole(r, name); role != nil {
		s.roles[name] = role.OID
	}
}

// roleNow returns the present name of a role that the session took under a name.
func (s *Session) roleNow(r catalog.Reader, name string) string {
	oid, created := s.roles[name]
	if !created {
		return name
	}
	if rel, ok := r.RelationByOID(oid); ok {
		return rel.Name
	}
	return catalog.DroppedRole(oid)
}

// followRoles gives the environment the present names of the session's roles.
func (s *Session) followRoles() {
	user, authorized := s.settings.Cached.User, s.settings.Cached.SessionUser
	if len(s.roles) > 0 {
		_ = s.withCatalog(func(r catalog.Reader) error {
			user, authorized = s.roleNow(r, user), s.roleNow(r, authorized)
			return nil
		})
	}
	if s.env.SessionUser = authorized; !s.env.Borrowed() {
		s.env.User = user
	}
}

// takeRole checks SET ROLE or SET SESSION AUTHORIZATION, and lets the other settings follow.
func (s *Session) takeRole(key, name string, local bool) error {
	if s.env.Borrowed() {
		return sqlerr.New("42501", "cannot set parameter \"%s\" within security-definer function", key)
	}
	return s.withCatalog(func(r catalog.Reader) error {
		own := s.settings.Cached.SessionUser
		if key == setting.KeyAuthorized {
			own = s.start.User
		} else if name == "none" {
			name = own
		}
		if name != own {
			if err := s.mayTake(r, key, own, name); err != nil {
				return err
			}
			s.bindRole(r, name)
		}
		if key == setting.KeyAuthorized {
			s.settings.Set(setting.KeyCurrentRole, "none", local)
		}
		s.noteSuperuser(r, name, local)
		return nil
	})
}

// mayTake refuses a role that doesn't exist, or that the role own may not become.
func (s *Session) mayTake(r catalog.Reader, key, own, name string) error {
	if catalog.StoredRole(r, name) == nil && !slices.ContainsFunc(s.cfg.Roles, func(r catalog.Role) bool { return r.Name == name }) {
		return sqlerr.New("22023", "role \"%s\" does not exist", name)
	}
	user, wanted := privilege.Of(r, s.roleNow(r, own)), catalog.RoleOID(s.cfg.Roles, r, name)
	if user == nil || user.OID == wanted || key == setting.KeyCurrentRole && slices.Contains(catalog.RolesOf(r, user.OID, false), wanted) {
		return nil
	}
	return sqlerr.New("42501", "permission denied to set %s \"%s\"", strings.ReplaceAll(key, "_", " "), name)
}

func (s *Session) noteSuperuser(r catalog.Reader, role string, local bool) {
	super := privilege.Of(r, s.roleNow(r, role)) == nil
	s.settings.Set(setting.KeySuperuser, map[bool]string{true: "on", false: "off"}[super], local)
}

// currentUser returns the role whose privileges limit the session's own commands.
func (s *Session) currentUser(r catalog.Reader) *privilege.User {
	s.followRoles()
	return privilege.Of(r, s.env.User)
}

var standardSettings = sync.OnceValue(pgdata.Settings)

// maySet is 42501 for a setting that only superusers change, unless the user is one.
func (s *Session) maySet(key string) error {
	if standardSettings()[key].Context != "superuser" {
		return nil
	}
	return s.withCatalog(func(r catalog.Reader) error {
		if s.currentUser(r) != nil {
			return sqlerr.New("42501", "permission denied to set parameter \"%s\"", key)
		}
		return nil
	})
}
