package explore_test

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode/explore"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

// profileAPI has a handler that reads a row, changes the fields of the query, and saves the whole row. With
// ignoresError, it doesn't check that write.
func profileAPI(ignoresError bool, queries ...string) explore.Config {
	var requests []string
	for _, query := range queries {
		requests = append(requests, "PATCH /profile?"+query)
	}
	cfg := routedConfig(func(s routedService) {
		s.HandleFunc("PATCH /profile", func(w http.ResponseWriter, r *http.Request) {
			var name, city string
			if err := s.pool.QueryRow(s.ctx, "select name, city from profiles where id = 1").Scan(&name, &city); err != nil {
				w.WriteHeader(http.StatusInternalServerError)
				return
			}
			fields := r.URL.Query()
			fields.Set(fields.Get("field"), fields.Get("value"))
			_, err := s.pool.Exec(s.ctx, "update profiles set name = $1, city = $2 where id = 1", cmp.Or(fields.Get("name"), name), cmp.Or(fields.Get("city"), city))
			if err != nil && !ignoresError {
				w.WriteHeader(http.StatusInternalServerError)
			}
		})
	}, send(requests...))
	cfg.Init = func(ctx context.Context, url string) error {
		return execSQL(ctx, url, "create table profiles (id int primary key, name text, city text); insert into profiles values (1, 'ann', 'rome')")
	}
	cfg.Budget = explore.Budget{}
	return cfg
}

func TestTheOrderOfTestsDoesNotHideALostUpdate(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	for name, queries := range map[string][]string{
		"the city comes last":     {"name=bea", "name=cleo", "city=oslo"},
		"the city comes first":    {"city=oslo", "name=bea", "name=cleo"},
		"a value names the field": {"field=name&value=bea", "field=name&value=cleo", "field=city&value=oslo"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cfg := profileAPI(false, queries...)
			r, findings := sweep(t, cfg)
			require.Equal(t, []string{"lost update: PATCH /profile, PATCH /profile"}, findings, r.String())
			require.Equal(t, "v10 race: PATCH /profile; damages profiles.city, profiles.name", r.Finding.ID)

			cfg.Replay = r.Finding.Token
			_, replayed := sweep(t, cfg)
			require.Equal(t, findings, replayed)
		})
	}
}

func TestTheOrderOfTestsDoesNotChangeWhatABaselineAccepts(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	before, _ := sweep(t, profileAPI(true, "name=bea", "name=cleo", "city=oslo"))
	cfg := profileAPI(true, "city=oslo", "name=bea", "name=cleo")
	cfg.BaselineReports = []*report.Report{before}
	r, findings := sweep(t, cfg)
	require.Empty(t, findings, r.String())
	require.Len(t, r.Accepted, 2)
	require.Empty(t, r.Notes)
}

func TestTheReportNamesTheLimitOfPairs(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	var queries []string
	for i := range 15 { // they make 105 pairs
		queries = append(queries, fmt.Sprintf("name=n%d&option%d=on", i, i))
	}
	cfg := profileAPI(false, queries...)
	cfg.Budget.Runs = 12
	r, _ := sweep(t, cfg)
	require.Contains(t, r.Notes, "Requests that set different fields get at most 100 further pairs. Pairs are left out in: PATCH /profile.")
}
