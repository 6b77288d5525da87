package dsql_test

import (
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
)

const arn = "'arn:aws:iam::123456789012:role/shop'"

func TestAdmin(t *testing.T) {
	onTwoNodes(t, func(t *testing.T, sim *simnode.Sim, a, _ *pgx.Conn) {
		require.Equal(t, "admin f off", rows(t, a, "select rolname, rolsuper, current_setting('is_superuser') from pg_roles where rolname = current_user"))
		require.Equal(t, "admin", rows(t, a, "select nspowner::regrole from pg_namespace where nspname = 'public'"))
		execAll(t, a, "create schema shop", "create role clerk login", "grant usage on schema shop to clerk", "alter role clerk nologin")
		for _, sql := range []string{
			"alter role admin nologin", "alter role current_user nocreaterole", "alter role admin rename to boss", "drop role admin",
			"alter role admin reset search_path", "create role root superuser", "drop view sys.jobs", "create table sys.t (n int)",
		} {
			simbed.Fails(t, a, "42501", sql)
		}
		simbed.Exec(t, a, "select simnode.kill(3)")
		require.Equal(t, "kill", sim.Injections()[0].Kind)
	})
}

func TestIAMMappings(t *testing.T) {
	onTwoNodes(t, func(t *testing.T, _ *simnode.Sim, a, b *pgx.Conn) {
		execAll(t, a, "create role clerk login", "aws iam grant clerk to "+arn, "aws iam grant clerk to "+arn)
		require.Equal(t, "arn:aws:iam::123456789012:role/shop clerk clerk admin admin t", rows(t, b, `select arn, pg_role_oid::regrole,
			pg_role_name, grantor_pg_role_oid::regrole, grantor_pg_role_name, iam_oid > 0 from sys.iam_pg_role_mappings`))
		simbed.Fails(t, a, "2BP01", "drop role clerk")
		simbed.Fails(t, a, "42704", "aws iam grant nobody to "+arn)
		simbed.Fails(t, a, "22023", "aws iam grant clerk to 'shop'")
		simbed.Fails(t, a, "42501", "aws iam grant postgres to "+arn)
		execAll(t, a, "alter role clerk rename to seller", "begin", "aws iam revoke seller from "+arn, "rollback")
		require.Equal(t, "seller", rows(t, b, "select pg_role_name from sys.iam_pg_role_mappings"))
		execAll(t, a, "aws iam revoke seller from "+arn, "aws iam revoke seller from "+arn, "drop role seller")
		require.Empty(t, rows(t, b, "select * from sys.iam_pg_role_mappings"))
	})
}

func TestOtherRole(t *testing.T) {
	onTwoNodes(t, func(t *testing.T, sim *simnode.Sim, a, _ *pgx.Conn) {
		execAll(t, a, "create role clerk login", "aws iam grant clerk to "+arn, "create table t (n int)", "alter table t add constraint c check (n > 0) not valid")
		release := hold(t, sim)
		id := submit(t, a, "create index async on t (n)")
		release()
		cfg := a.Config()
		cfg.User = "clerk"
		clerk, err := pgx.ConnectConfig(t.Context(), cfg)
		require.NoError(t, err)
		defer clerk.Close(t.Context())
		require.Equal(t, "completed 1", rows(t, clerk, "select status, sys.dsql_major_version() from sys.jobs"))
		require.Equal(t, "t", rows(t, clerk, "call sys.wait_for_job('"+id+"')"))
		for _, sql := range []string{
			"create table mine (n int)", "create schema mine", "aws iam revoke clerk from " + arn, "select * from sys.iam_pg_role_mappings",
			"create index async on t (n)", "alter table async t validate constraint c", "select simnode.hold_jobs()",
		} {
			simbed.Fails(t, clerk, "42501", sql)
		}
	})
}
