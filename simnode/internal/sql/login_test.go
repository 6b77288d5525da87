package sql_test

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
)

// A created role has only its privileges, on every node; one of Config.Roles is a superuser.
func TestPrivilegesOfLogins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim := simbed.Start(t, simnode.Config{InMemory: true, Roles: map[string]string{"boss": ""}})
		admin := simbed.Connect(t, sim, 1)
		simbed.Exec(t, admin, "create table t (n int); create user app")
		login := func(user string) *pgx.Conn {
			cfg := simbed.Connect(t, sim, 2).Config()
			cfg.User = user
			conn, err := pgx.ConnectConfig(t.Context(), cfg)
			require.NoError(t, err)
			t.Cleanup(func() { _ = conn.Close(context.Background()) })
			return conn
		}
		simbed.Exec(t, login("boss"), "insert into t values (1)")
		app := login("app")
		require.Equal(t, "off", app.PgConn().ParameterStatus("is_superuser"))
		read := func() error { return app.QueryRow(t.Context(), "select n from t").Scan(nil) }
		require.ErrorContains(t, read(), "42501")
		simbed.Exec(t, admin, "grant select on t to app")
		require.NoError(t, read())
		simbed.Exec(t, admin, "revoke select on t from app")
		require.ErrorContains(t, read(), "42501")
		for name, value := range map[string]string{"role": "postgres", "session_replication_role": "replica"} {
			cfg := app.Config()
			cfg.RuntimeParams[name] = value
			_, err := pgx.ConnectConfig(t.Context(), cfg)
			require.ErrorContains(t, err, "42501")
		}
		for _, step := range [][2]string{{"revoke connect on database postgres from public", "42501"}, {"alter role app nologin", "28000"}} {
			simbed.Exec(t, admin, step[0])
			_, err := pgx.ConnectConfig(t.Context(), app.Config())
			require.ErrorContains(t, err, step[1])
		}
		for _, sql := range []string{"alter role app rename to former", "drop role former"} {
			simbed.Exec(t, admin, sql)
			require.ErrorContains(t, read(), "42501")
			_, err := app.Exec(t.Context(), "set session authorization postgres")
			require.ErrorContains(t, err, "42501")
		}
	})
}
