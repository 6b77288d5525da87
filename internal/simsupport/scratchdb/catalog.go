package scratchdb

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"
)

// Kind is a kind of object that belongs to the whole server.
type Kind string

// The kinds. Each is the word by which SQL names it.
const (
	Database Kind = "database"
	Role     Kind = "role"
)

// object is a committed database or role.
type object struct {
	kind Kind
	oid  uint32
	name string
	// shared is set for a database that is meant to be copied, and for a role that some run has created.
	shared bool
}

var selectObjects = `select * from (
	select 'database', oid, datname, datistemplate from pg_database union all
	select 'role', oid, rolname, ` + isMarked + ` or ` + isHeld + ` from pg_roles) as o(kind, oid, name, shared)`

// readObjects returns the databases and roles that meet a condition.
func readObjects(ctx context.Context, conn *pgconn.PgConn, condition string, args ...string) ([]object, error) {
	rows, err := query(ctx, conn, selectObjects+" where "+condition, args...)
	objects := make([]object, len(rows))
	for i, row := range rows {
		oid, _ := strconv.ParseUint(string(row[1]), 10, 32) // the server has written it
		objects[i] = object{kind: Kind(row[0]), oid: uint32(oid), name: string(row[2]), shared: string(row[3]) == "t"}
	}
	return objects, err
}

// aspect is the part of the shared catalogs that a fact is about.
type aspect string

const (
	databaseIdentity   aspect = "D" // that the database exists, and its name
	databaseDefinition aspect = "d" // its owner, options, privileges, comment and settings
	roleIdentity       aspect = "R"
	roleDefinition     aspect = "r"
	membership         aspect = "m"
	allRolesSettings   aspect = "s" // of ALTER ROLE ALL SET
)

// fact names a row of a state.
type fact struct {
	aspect aspect
	oid    uint32
	// member is the second role of a membership.
	member uint32
}

// state has a hash for each fact of the shared catalogs, as one session sees them.
type state map[fact]string

// selectState returns a query whose only value parseState reads. The value depends on no setting of
// the session. Only a superuser can read the passwords.
func selectState(withPasswords bool) string {
	password := "null"
	if withPasswords {
		password = "(select rolpassword from pg_catalog.pg_authid a where a.oid = r.oid)"
	}
	return `select pg_catalog.string_agg(pg_catalog.concat_ws(' ', aspect, oid, member, pg_catalog.hashtextextended(value collate "C", 0)), ',') from (
	select 'D', oid, 0::oid, datname::text collate "C" from pg_catalog.pg_database union all
	select 'd', oid, 0, (pg_catalog.to_jsonb(d) - 'datname' - 'datfrozenxid' - 'datminmxid', pg_catalog.shobj_description(oid, 'pg_database'),
		array(select s::text from pg_catalog.pg_db_role_setting s where setdatabase = d.oid order by setrole))::text from pg_catalog.pg_database d union all
	select 'R', oid, 0, rolname::text from pg_catalog.pg_roles union all
	select 'r', oid, 0, (rolsuper, rolinherit, rolcreaterole, rolcreatedb, rolcanlogin, rolreplication, rolbypassrls, rolconnlimit, rolconfig,
		pg_catalog.to_json(rolvaliduntil at time zone 'UTC'), pg_catalog.shobj_description(oid, 'pg_authid'), ` + password + `)::text from pg_catalog.pg_roles r union all
	select 'm', roleid, member, pg_catalog.array_agg(m::text order by grantor)::text from pg_catalog.pg_auth_members m group by roleid, member union all
	select 's', 0, 0, setconfig::text from pg_catalog.pg_db_role_setting where setdatabase = 0 and setrole = 0) as facts(aspect, oid, member, value)`
}

func parseState(text string) (state, error) {
	facts := state{}
	for row := range strings.SplitSeq(text, ",") {
		var f fact
		var hash string
		if _, err := fmt.Sscan(row, &f.aspect, &f.oid, &f.member, &hash); err != nil {
			return nil, fmt.Errorf("reading the shared catalogs: %w", err)
		}
		facts[f] = hash
	}
	return facts, nil
}

// uncommitted returns the facts that an open transaction has changed. inside is the transaction's view.
// before and after are another session's views, taken around it. If those two differ in a fact, a third
// session has changed that fact, so the transaction doesn't hold its row's lock.
func uncommitted(before, inside, after state) (changed []fact) {
	for f, hash := range inside {
		if before[f] == after[f] && hash != after[f] {
			changed = append(changed, f)
		}
	}
	for f, hash := range after {
		// A transaction can't drop a database. It lacks one if its snapshot is older than that database.
		if _, seen := inside[f]; !seen && before[f] == hash && f.aspect != databaseIdentity && f.aspect != databaseDefinition {
			changed = append(changed, f)
		}
	}
	return changed
}

// addsOrRemovesDatabase reports whether a transaction sees other databases than another session does before
// and after it.
func addsOrRemovesDatabase(before, inside, after state) bool {
	for _, view := range []state{inside, after} {
		for f := range view {
			if f.aspect == databaseIdentity && before[f] == after[f] && (inside[f] == "") != (after[f] == "") {
				return true
			}
		}
	}
	return false
}
