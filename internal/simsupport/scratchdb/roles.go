package scratchdb

import (
	"fmt"
	"strings"
)

// Runs that share a server also share its roles: the first one creates a role, and the others find that
// it exists. Each run that uses such a role holds a shared advisory lock with the role's OID, and the
// last one to end drops the role. A comment marks the role, so that it is still known after a kill.
const (
	// roleLocks is the first key of those locks, "anyw" in ASCII.
	roleLocks = "1634629239"
	// roleMark is the comment. With the OID it marks no copy that pg_dumpall has made.
	roleMark = `'temporary role ' || oid || ' of a test run by anywriter'`

	// isMarked and isHeld are conditions on a row of pg_roles.
	isMarked = `coalesce(shobj_description(oid, 'pg_authid') = ` + roleMark + `, false)`
	isHeld   = `oid in (select objid from pg_locks where locktype = 'advisory' and objsubid = 2 and classid = ` + roleLocks + ` and mode = 'ShareLock')`
)

// oidArray returns an SQL literal.
func oidArray(oids []uint32) string {
	return "'{" + strings.ReplaceAll(strings.Trim(fmt.Sprint(oids), "[]"), " ", ",") + "}'::oid[]"
}

func holdRoles(oids []uint32) string {
	return "select pg_advisory_lock_shared(" + roleLocks + ", oid::int4) from unnest(" + oidArray(oids) + ") as oid"
}

func releaseRoles(oids []uint32) string {
	return "select pg_advisory_unlock_shared(" + roleLocks + ", oid::int4) from unnest(" + oidArray(oids) + ") as oid"
}

// markRoles returns a command that marks those of the roles that have no comment.
func markRoles(oids []uint32) string {
	return `do $$ declare r record; begin
		for r in select rolname, ` + roleMark + ` as mark from pg_roles where oid = any(` + oidArray(oids) + `) and shobj_description(oid, 'pg_authid') is null loop
			execute format('comment on role %I is %L', r.rolname, r.mark);
		end loop;
	end $$`
}

// dropRoles returns a command that drops the given roles and the marked ones, unless a run holds them.
// A role stays while a database depends on it: DROP OWNED runs only if it can't do more than revoke
// privileges on parameters and tablespaces. The commands of all runs take turns, so that the last one
// sees that the other runs' databases are gone.
func dropRoles(oids []uint32) string {
	return `do $$ declare r record; begin
		perform pg_advisory_xact_lock(` + roleLocks + `, 0), set_config('lock_timeout', '2s', true);
		for r in select oid, rolname from pg_roles where (oid = any(` + oidArray(oids) + `) or ` + isMarked + `) and not ` + isHeld + ` order by oid desc loop
			begin
				if pg_try_advisory_xact_lock(` + roleLocks + `, r.oid::int4) then
					if (select bool_and(classid::regclass::text in ('pg_parameter_acl', 'pg_tablespace')) from pg_shdepend
						where refclassid = 'pg_authid'::regclass and refobjid = r.oid) then
						execute format('drop owned by %I', r.rolname);
					end if;
					execute format('drop role %I', r.rolname);
				end if;
			exception when others then null;
			end;
		end loop;
	end $$`
}
