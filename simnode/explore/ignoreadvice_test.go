package explore_test

import (
	"context"
	"net/http"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode/explore"
)

func TestTheAdviceHidesNoWholeTableButALog(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	const work, add = "insert into lists default values", "If this difference is harmless, add: "
	for name, test := range map[string]struct{ unchecked, option string }{
		"a table":              {"insert into items (list) values (1)", ""},
		"a table and a column": {"with u as (update users set credit = 1) insert into items (list) values (1)", ""},
		"a column":             {"update users set credit = 1", `Ignore: []string{"users.credit"}`},
		"a log":                {"insert into audit values ('seen')", `Ignore: []string{"audit"}`},
	} {
		cfg := withSQL(routedConfig(func(s routedService) {
			s.HandleFunc("POST /lists", func(w http.ResponseWriter, _ *http.Request) {
				if s.exec(w, work) > 0 {
					_, _ = s.pool.Exec(s.ctx, test.unchecked)
				}
			})
		}, send("POST /lists")), "insert into users values ('ann')")
		cfg.Budget.Runs = 25
		t.Run(name+" of an API", func(t *testing.T) {
			t.Parallel()
			r, findings := sweep(t, cfg)
			require.Len(t, findings, 1, r.String())
			require.Equal(t, test.option, r.Finding.IgnoreOption)
			if test.option == "" {
				require.Empty(t, r.Finding.Ignore)
				require.Contains(t, r.Finding.Hint, "baseline")
				require.NotContains(t, r.String(), add)
			}
		})
		t.Run(name+" of a function", func(t *testing.T) {
			t.Parallel()
			r, _ := sweep(t, explore.Config{Init: cfg.Init, Programs: []explore.Program{connected(func(ctx context.Context, conn *pgx.Conn) (_ string, err error) {
				if _, err = conn.Exec(ctx, work); err == nil {
					_, _ = conn.Exec(ctx, test.unchecked)
				}
				return "", err
			})}})
			require.Equal(t, test.option, r.Finding.IgnoreOption)
		})
	}
}
