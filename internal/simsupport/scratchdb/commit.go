package scratchdb

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"

	"github.com/jackc/pgx/v5/pgconn"
)

// Transaction runs a query in an open transaction of a run, and returns the query's only value.
type Transaction func(sql string) (string, error)

// activity is what a transaction may have done to the shared catalogs. The server's counters can include
// earlier transactions.
type activity struct {
	// Writes and Deletes are about describedCatalogs.
	Writes, Deletes bool
	// CountsDatabases is set if rows of pg_database were inserted or deleted.
	CountsDatabases bool
	ReadsPasswords  bool
	// OtherCatalog is one of otherCatalogs that the transaction has written to directly, or "". Such a
	// write keeps its lock until the commit, unlike GRANT or CREATE TABLE.
	OtherCatalog string
}

// selectActivity returns an activity as JSON.
const selectActivity = `select pg_catalog.json_build_object('Writes', uncounted or written + deleted > 0, 'Deletes', uncounted or deleted > 0,
		'CountsDatabases', pg_catalog.pg_stat_get_xact_tuples_inserted('pg_catalog.pg_database'::regclass) +
			pg_catalog.pg_stat_get_xact_tuples_deleted('pg_catalog.pg_database'::regclass) > 0,
		'ReadsPasswords', pg_catalog.has_table_privilege('pg_catalog.pg_authid', 'select'),
		'OtherCatalog', (select pg_catalog.min(relname::text) from pg_catalog.pg_locks join pg_catalog.pg_class c on c.oid = relation
			where pid = pg_catalog.pg_backend_pid() and database = 0 and mode = 'RowExclusiveLock' and relname ~ '^` + otherCatalogs + `$'))
	from (select not pg_catalog.current_setting('track_counts')::bool,
			pg_catalog.sum(pg_catalog.pg_stat_get_xact_tuples_inserted(c) + pg_catalog.pg_stat_get_xact_tuples_updated(c)),
			pg_catalog.sum(pg_catalog.pg_stat_get_xact_tuples_deleted(c))
		from pg_catalog.unnest('{pg_authid, pg_auth_members, pg_database, pg_db_role_setting, pg_shdescription}'::regclass[]) as c
	) as counts(uncounted, written, deleted)`

func readActivity(tx Transaction) (did activity, err error) {
	text, err := tx(selectActivity)
	if err != nil {
		return did, err
	}
	err = json.Unmarshal([]byte(text), &did)
	return did, err
}

// CheckCommit finds out what a transaction has done to databases and roles, by whatever command or
// function. It returns a *RefusedError if the transaction must not commit. Otherwise the roles that the
// transaction has created become the run's, and the caller calls Committed after the commit.
func (s *Scope) CheckCommit(ctx context.Context, tx Transaction) error {
	if err := s.LearnRoutines(tx); err != nil {
		return err
	}
	if s.routines.Load().triggers { // a deferred trigger would run after the check
		if _, err := tx("set constraints all immediate"); err != nil {
			return err
		}
	}
	did, err := readActivity(tx)
	switch {
	case err != nil:
		return err
	case did.OtherCatalog != "":
		return s.refuse("all databases of the server share %s, so a run may not write to it", did.OtherCatalog)
	case !did.Writes:
		return nil
	}
	var before, after state
	var objects []object
	var withPasswords bool
	readOutside := func(ctx context.Context, conn *pgconn.PgConn) (state, error) {
		values, err := column(ctx, conn, selectState(withPasswords))
		if err != nil {
			return nil, err
		}
		return parseState(values[0])
	}
	err = s.owner.inspect(ctx, func(ctx context.Context, conn *pgconn.PgConn) (err error) {
		withPasswords = did.ReadsPasswords && conn.ParameterStatus("is_superuser") == "on"
		before, err = readOutside(ctx, conn)
		return err
	})
	if err != nil {
		return err
	}
	text, err := tx(selectState(withPasswords))
	if err != nil {
		return err
	}
	inside, err := parseState(text)
	if err != nil {
		return err
	}
	err = s.owner.inspect(ctx, func(ctx context.Context, conn *pgconn.PgConn) (err error) {
		if after, err = readOutside(ctx, conn); err == nil {
			objects, err = readObjects(ctx, conn, "true")
		}
		return err
	})
	if err != nil {
		return err
	}
	if did.CountsDatabases && addsOrRemovesDatabase(before, inside, after) {
		return s.refuse("all databases of the server share pg_database, so a run may not insert or delete its rows")
	}
	changed := uncommitted(before, inside, after)
	if !did.Deletes { // what the transaction doesn't see is newer than its snapshot
		changed = slices.DeleteFunc(changed, func(f fact) bool { return inside[f] == "" })
	}
	return s.admit(ctx, changed, objects)
}

// admit judges the facts that a transaction has changed. committed has the objects that exist outside it.
func (s *Scope) admit(ctx context.Context, changed []fact, committed []object) error {
	find := func(kind Kind, oid uint32) (object, bool) {
		if i := slices.IndexFunc(committed, func(o object) bool { return o.kind == kind && o.oid == oid }); i >= 0 {
			return committed[i], true
		}
		return object{}, false
	}
	isUsers := func(role object, exists bool) bool { return exists && !role.shared && !s.created(role) }
	// The order makes a dropped role a Drop, and gives each run the same message.
	slices.SortFunc(changed, func(a, b fact) int {
		return cmp.Or(cmp.Compare(a.aspect, b.aspect), cmp.Compare(a.oid, b.oid), cmp.Compare(a.member, b.member))
	})
	var newRoles []uint32
	for _, f := range changed {
		kind, use := Role, Change
		if f.aspect == databaseIdentity || f.aspect == databaseDefinition {
			kind = Database
		}
		if f.aspect == databaseIdentity || f.aspect == roleIdentity {
			use = Drop
		}
		switch o, exists := find(kind, f.oid); {
		case f.aspect == allRolesSettings:
			return s.refuse("the settings of all roles apply to all databases of the server, so a run may not change them")
		case f.aspect == membership: // it ends with either role
			if isUsers(o, exists) && isUsers(find(Role, f.member)) {
				return s.judge(Change, o)
			}
		case !exists && f.aspect == roleIdentity:
			newRoles = append(newRoles, f.oid)
		case exists:
			if err := s.judge(use, o); err != nil {
				return err
			}
			if f.aspect == databaseIdentity && o.name == s.database { // Close won't find it by that name
				s.addDatabase(o.oid)
			}
		}
	}
	return s.hold(ctx, newRoles, true)
}

// Committed marks the roles that the run has created, so that the next run drops them if this process is
// killed. That is only a fallback, so a failure is ignored.
func (s *Scope) Committed(ctx context.Context) {
	s.mu.Lock()
	unmarked := slices.Clone(s.unmarked)
	s.mu.Unlock()
	if len(unmarked) == 0 {
		return
	}
	_ = s.owner.withSession(ctx, func(ctx context.Context, conn *pgconn.PgConn) error {
		// A role that doesn't exist may belong to a transaction that is still open, so it stays in the list.
		roles, err := readObjects(ctx, conn, "kind = 'role' and oid = any("+oidArray(unmarked)+")")
		s.mu.Lock()
		s.unmarked = slices.DeleteFunc(s.unmarked, func(oid uint32) bool {
			return slices.ContainsFunc(roles, func(o object) bool { return o.oid == oid })
		})
		s.mu.Unlock()
		return errors.Join(err, conn.Exec(ctx, "set lock_timeout = '1s'; "+markRoles(unmarked)).Close())
	})
}
