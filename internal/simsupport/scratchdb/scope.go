package scratchdb

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/jackc/pgx/v5/pgconn"
)

// Scope is what one run may use on a server: its own database, and the databases and roles that the run
// or its template has created. The Scope knows those by OID, so it never drops an object that has taken
// the name of one. It is safe for concurrent use.
type Scope struct {
	owner *Owner
	// parent is the Scope of the template, or nil.
	parent *Scope
	// database is the name of the run's own database.
	database string
	// routines is never nil.
	routines atomic.Pointer[routines]

	mu sync.Mutex
	// databases has the OIDs of the databases that the run has created, each with the name under which it is
	// dropped when the process ends.
	databases map[uint32]string
	// roles has the roles that the run holds. The value is false for a role that another run has created.
	roles map[uint32]bool
	// unmarked are the created roles that Committed has yet to mark.
	unmarked []uint32
}

func newScope(owner *Owner, parent *Scope, database string) *Scope {
	s := &Scope{owner: owner, parent: parent, database: database, databases: map[uint32]string{}, roles: map[uint32]bool{}}
	s.routines.Store(new(routines))
	if parent != nil {
		s.routines.Store(parent.routines.Load())
	}
	return s
}

// Borrow returns the Scope of a run in a database that the user has named. The run may use and change
// that database, but can't drop or rename it, and Close leaves it. config leads to the database.
func Borrow(config *pgconn.Config, database string) *Scope {
	owner := newOwner(config.Copy(), "sim")
	owner.borrowed = true
	return newScope(owner, nil, database)
}

// DSN returns the data source name of that database. It is not valid for a Scope of Borrow.
func (s *Scope) DSN() string { return s.owner.dsnPrefix + s.database }

// Use is what a run does with a database or a role.
type Use uint8

// The uses.
const (
	UseUnknown Use = iota
	LogIn
	Copy
	Change
	Drop // also a rename
)

// String returns the verb for a message.
func (u Use) String() string {
	return [...]string{"use", "log in to", "copy", "change", "drop or rename"}[u]
}

// RefusedError says that a run has tried to use something outside its Scope.
type RefusedError struct {
	Reason string
	Hint   string
}

// Error returns the reason.
func (e *RefusedError) Error() string { return e.Reason }

func (s *Scope) refuse(format string, args ...any) error {
	err := &RefusedError{
		Reason: fmt.Sprintf(format, args...),
		Hint: fmt.Sprintf("On a real PostgreSQL server, anywriter keeps a run to the database of its URL, %q, "+
			"and to the databases and roles that it creates.", s.database),
	}
	s.owner.noteRefusal(err.Reason)
	return err
}

// Check returns a *RefusedError if the run may not use the database or role with a name. A name that
// doesn't exist passes, and the server then decides.
func (s *Scope) Check(ctx context.Context, use Use, kind Kind, name string) error {
	if kind == Database && name == s.database {
		return s.judge(use, object{kind: kind, name: name})
	}
	found, err := s.lookUp(ctx, kind, name)
	if err != nil || len(found) == 0 {
		return err
	}
	return s.judge(use, found[0])
}

// CheckReached is Check for the result of current_database() in a new session. That name must exist.
func (s *Scope) CheckReached(ctx context.Context, name string) error {
	if name == s.database {
		return nil
	}
	found, err := s.lookUp(ctx, Database, name)
	if err != nil {
		return err
	}
	return s.judge(LogIn, append(found, object{kind: Database, name: name})[0])
}

// CheckServerChange returns a *RefusedError for a command that changes the server's configuration.
// A Scope of Borrow allows it: that run's changes are meant to last.
func (s *Scope) CheckServerChange(command string) error {
	if s.owner.borrowed {
		return nil
	}
	return s.refuse("%s changes all databases of the server, so a run may not use it", command)
}

func (s *Scope) lookUp(ctx context.Context, kind Kind, name string) (found []object, err error) {
	err = s.owner.inspect(ctx, func(ctx context.Context, conn *pgconn.PgConn) (err error) {
		found, err = readObjects(ctx, conn, "kind = $1 and name = $2::name", string(kind), name)
		return err
	})
	return found, err
}

func (s *Scope) judge(use Use, o object) error {
	own := o.kind == Database && o.name == s.database
	switch {
	case own && s.owner.borrowed && use == Drop:
	case own, s.created(o):
		return nil
	case o.shared && (o.kind == Database && use == Copy || o.kind == Role && use == Change):
		return nil
	}
	return s.refuse("%s %q wasn't created by this run, so the run may not %s it", o.kind, o.name, use)
}

// created reports whether the run or one of its templates has created an object. s may be nil.
func (s *Scope) created(o object) bool {
	if s == nil {
		return false
	}
	s.mu.Lock()
	created := o.kind == Database && s.databases[o.oid] != "" || o.kind == Role && s.roles[o.oid]
	s.mu.Unlock()
	return created || s.parent.created(o)
}

// AddDatabase adds the database that a CREATE DATABASE of the run has just made.
func (s *Scope) AddDatabase(ctx context.Context, name string) error {
	found, err := s.lookUp(ctx, Database, name)
	if err != nil || len(found) == 0 {
		return err
	}
	s.addDatabase(found[0].oid)
	return s.owner.dropAtExit(ctx)
}

func (s *Scope) addDatabase(oid uint32) {
	name := s.owner.nextName()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.databases[oid] = name
}

// ShareRoles holds the roles that other runs have created and a text names. They then last until this
// run has ended too. Call it before the text runs, because the text may test whether a role exists.
func (s *Scope) ShareRoles(ctx context.Context, sql string) error {
	var roles []object
	err := s.owner.inspect(ctx, func(ctx context.Context, conn *pgconn.PgConn) (err error) {
		roles, err = readObjects(ctx, conn, "kind = 'role' and shared")
		return err
	})
	var named []uint32
	for _, role := range roles {
		if pattern, err := regexp.Compile("(?i)" + anyWord(role.name)); err == nil && !s.created(role) && pattern.MatchString(sql) {
			named = append(named, role.oid)
		}
	}
	return errors.Join(err, s.hold(ctx, named, false))
}

// hold adds roles to the Scope.
func (s *Scope) hold(ctx context.Context, oids []uint32, created bool) error {
	var added []uint32
	s.mu.Lock()
	for _, oid := range oids {
		if _, held := s.roles[oid]; !held {
			s.roles[oid], added = created, append(added, oid)
		}
	}
	if created && !s.owner.borrowed { // a role that a borrowed database keeps is the user's
		s.unmarked = append(s.unmarked, added...)
	}
	s.mu.Unlock()
	if len(added) == 0 {
		return nil
	}
	if err := s.owner.changeLocks(ctx, holdRoles(added)); err != nil {
		return err
	}
	return s.owner.dropAtExit(ctx)
}

// contents returns the databases that the run has created, and the roles that it holds.
func (s *Scope) contents() (databases map[uint32]string, roles []uint32) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.databases), slices.Collect(maps.Keys(s.roles))
}

// Close drops the run's databases and ends their sessions, and then drops its roles. A role stays while
// another run holds it, or while a database depends on it.
func (s *Scope) Close(ctx context.Context) error {
	o := s.owner
	defer o.forget(s)
	databases, roles := s.contents()
	if o.borrowed && len(databases)+len(roles) == 0 {
		return nil
	}
	err := o.withSession(ctx, func(ctx context.Context, conn *pgconn.PgConn) (err error) {
		for oid := range databases {
			err = errors.Join(err, dropByOID(ctx, conn, oid))
		}
		if !o.borrowed {
			err = errors.Join(err, drop(ctx, conn, s.database))
		}
		if len(databases)+len(roles) > 0 { // such a database may have kept the role of a run that has ended
			_ = o.changeLocks(ctx, releaseRoles(roles)) // a session that has ended holds no locks
			err = errors.Join(err, conn.Exec(ctx, dropRoles(roles)).Close())
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("cleaning up after the run in the database %s: %w", s.database, err)
	}
	return nil
}
