package explore_test

import (
	"context"
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/simnode/explore"
)

func TestAReportHidesTheShortPasswordOfTheServer(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	const password, store = "tiger", "insert into audit values ('login with tiger')"
	server := pgtest.Start(t, pgtest.Options{Password: password})
	api := routedConfig(func(s routedService) {
		s.HandleFunc("POST /login", func(w http.ResponseWriter, _ *http.Request) {
			_, _ = s.pool.Exec(s.ctx, "insert into lists default values")
			_, _ = w.Write([]byte("logged in with " + password))
		})
	}, send("POST /login"))
	api.Budget.Runs = 15
	withProgram := func(f func(error)) explore.Config {
		return explore.Config{Init: api.Init, Programs: []explore.Program{connected(func(ctx context.Context, conn *pgx.Conn) (string, error) {
			_, err := conn.Exec(ctx, store)
			f(err)
			return "", nil
		})}}
	}
	for name, cfg := range map[string]explore.Config{
		"a response":            api,
		"a statement and a row": withProgram(func(error) {}),
		"a panic": withProgram(func(err error) {
			if err != nil {
				panic("no login with " + password)
			}
		}),
	} {
		cfg.Postgres = server.DSN()
		r, _ := sweep(t, cfg)
		require.NotNil(t, r.Finding, name)
		text, err := json.Marshal(r)
		require.NoError(t, err)
		if strings.Contains(string(text), password) {
			t.Errorf("%s: the report has the password: %s", name, text)
		}
	}
}
