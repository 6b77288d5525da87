package handover

import (
	"context"
	"fmt"
	"time"

	"github.com/anywriter/anywriter/cmd/anywriter/internal/mesh"
)

// altersSystem is the privilege for setReadOnly. Before PostgreSQL 15, only a superuser has it.
const altersSystem mesh.Privilege = `select case when current_setting('server_version_num')::int < 150000 then format('ALTER ROLE %I SUPERUSER', current_user)
	else format('GRANT ALTER SYSTEM ON PARAMETER default_transaction_read_only TO %I', current_user) end
	where case when current_setting('is_superuser')::bool then false when current_setting('server_version_num')::int < 150000 then true
	else query_to_xml('select from (select) s where has_parameter_privilege(''default_transaction_read_only'', ''alter system'')', false, true, '')::text = '' end`

// isReadOnly returns the server's own default_transaction_read_only. If the command's role overrides that setting, as is
// usual on Spock, it reads the server's configuration files instead.
func isReadOnly(ctx context.Context, s *mesh.Server) (bool, error) {
	setting, err := mesh.Value[struct {
		IsOn   bool
		Source string
	}](ctx, s, "select json_build_object('isOn', setting::bool, 'source', source) from pg_settings where name = 'default_transaction_read_only'")
	switch {
	case err != nil, setting.Source == "default", setting.Source == "configuration file":
		return setting.IsOn, err
	case setting.Source == "command line":
		return false, fmt.Errorf("%s was started with default_transaction_read_only on its command line, which ALTER SYSTEM can't override", s.Name)
	}
	var grants mesh.Grants
	if err := grants.Need(ctx, s, mesh.Executes("pg_show_all_file_settings")); err != nil {
		return false, err
	}
	if err := grants.Err(); err != nil {
		return false, err
	}
	return mesh.Value[bool](ctx, s, `select coalesce((select setting::bool from pg_show_all_file_settings()
		where lower(name) = 'default_transaction_read_only' and error is null order by seqno desc limit 1), false)`)
}

// setReadOnly returns when the server has reloaded the setting. An interrupt doesn't cut it short.
func setReadOnly(ctx context.Context, s *mesh.Server, readOnly bool) error {
	ctx = context.WithoutCancel(ctx)
	changes := []string{"set default_transaction_read_only = on"}
	if !readOnly { // the second change is needed if postgresql.conf turns the setting on
		changes = []string{"reset default_transaction_read_only", "set default_transaction_read_only = off"}
	}
	for _, change := range changes {
		if err := alterSystem(ctx, s, change); err != nil {
			return err
		}
		if is, err := isReadOnly(ctx, s); err != nil || is == readOnly {
			return err
		}
	}
	return fmt.Errorf("%s hasn't applied default_transaction_read_only; look for an error in its configuration files", s.Name)
}

// reloadTimeout is far more than a server takes to pass a signal on to its sessions.
const reloadTimeout = 15 * time.Second

func alterSystem(ctx context.Context, s *mesh.Server, change string) error {
	if err := s.Exec(ctx, "alter system "+change); err != nil {
		return err
	}
	requestedAt, err := mesh.Value[time.Time](ctx, s, "select now() from pg_reload_conf()")
	if err != nil {
		return err
	}
	return mesh.Await(ctx, reloadTimeout, func(string, ...any) {}, func() (string, error) {
		hasReloaded, err := mesh.Value[bool](ctx, s, "select pg_conf_load_time() >= $1::timestamptz", requestedAt)
		if hasReloaded {
			return "", nil
		}
		return s.Name + " to reload its settings", err
	})
}

// overridesSQL returns the statements that reset each database's or role's default_transaction_read_only, which would
// override the server's. A role's setting counts only while a program is connected with that role, because Spock's workers
// need the override on their role.
const overridesSQL = `select coalesce(string_agg(concat('ALTER ', case when setrole <> 0 then 'ROLE ' || setrole::regrole when setdatabase = 0 then 'ROLE ALL' end,
		case when setdatabase <> 0 then concat(case when setrole <> 0 then ' IN ' end, 'DATABASE ', quote_ident(datname)) end, ' RESET default_transaction_read_only'), '; '), '')
	from pg_db_role_setting, unnest(setconfig) setting, pg_database d
	where datname = current_database() and setdatabase in (0, d.oid) and case when setting not ilike 'default\_transaction\_read\_only=%' then false
	when setrole = 0 then true else not split_part(setting, '=', 2)::bool and exists (select from pg_stat_activity a
		where usesysid = setrole and datid = d.oid and pid <> pg_backend_pid() and coalesce(backend_type, 'client backend') = 'client backend'
		and application_name !~ '^(psql$|pg_dump$|anywriter mesh$|pglogical |spock )'
		and not exists (select from pg_stat_subscription w where w.pid = a.pid) and not exists (select from pg_replication_slots where active_pid = a.pid)) end`

// checkOverrides fails if a program could write on a server that the handover has made read-only.
func (d *database) checkOverrides(ctx context.Context) error {
	for _, s := range d.members {
		remedy, err := mesh.Value[string](ctx, s, overridesSQL)
		if err != nil {
			return err
		}
		if remedy != "" {
			return fmt.Errorf("the sessions of some programs on %s would ignore that the server is read-only; "+
				"give those programs another role, or run this there and let them log in again: %s", s.Name, remedy)
		}
	}
	return nil
}
