package simnode_test

import (
	"context"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/virtualtime"
	"github.com/anywriter/anywriter/simnode"
)

// A created role has only its privileges, on every node; one of Config.Roles is a superuser.
func TestPrivilegesOfLogins(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		sim := start(t, simnode.Config{InMemory: true, Roles: map[string]string{"boss": ""}})
		admin := connect(t, sim, 1)
		exec(t, admin, "create table t (n int); create user app")
		login := func(user string) *pgx.Conn {
			cfg := connect(t, sim, 2).Config()
			cfg.User = user
			conn, err := pgx.ConnectConfig(t.Context(), cfg)
			require.NoError(t, err)
			t.Cleanup(func() { _ = conn.Close(context.Background()) })
			return conn
		}
		exec(t, login("boss"), "insert into t values (1)")
		app := login("app")
		require.Equal(t, "off", app.PgConn().ParameterStatus("is_superuser"))
		read := func() error { return app.QueryRow(t.Context(), "select n from t").Scan(nil) }
		require.ErrorContains(t, read(), "42501")
		exec(t, admin, "grant select on t to app")
		require.NoError(t, read())
		exec(t, admin, "revoke select on t from app")
		require.ErrorContains(t, read(), "42501")
		for name, value := range map[string]string{"role": "postgres", "session_replication_role": "replica"} {
			cfg := app.Config()
			cfg.RuntimeParams[name] = value
			_, err := pgx.ConnectConfig(t.Context(), cfg)
			require.ErrorContains(t, err, "42501")
		}
		for _, step := range [][2]string{{"revoke connect on database postgres from public", "42501"}, {"alter role app nologin", "28000"}} {
			exec(t, admin, step[0])
			_, err := pgx.ConnectConfig(t.Context(), app.Config())
			require.ErrorContains(t, err, step[1])
		}
		for _, sql := range []string{"alter role app rename to former", "drop role former"} {
			exec(t, admin, sql)
			require.ErrorContains(t, read(), "42501")
			_, err := app.Exec(t.Context(), "set session authorization postgres")
			require.ErrorContains(t, err, "42501")
		}
	})
}
