package explore_test

import (
	"net/http"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

func TestARacesTraceShowsTheConflict(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	cfg := causeConfig("POST /visit?session=s")
	cfg.Budget.Runs = 100
	r, _ := sweep(t, cfg)
	require.Regexp(t, `(?s)(update profiles set.*){2}`, r.String())
	require.Regexp(t, `(?s)(\*\* reads profiles.visits=0.*){2}`, r.String())
	require.Regexp(t, `(?s)(\*\* writes profiles.visits=1.*){2}`, r.String())
	require.NotContains(t, r.String(), "reads sessions")
}

func TestAChildOfADeletedParentIsAnOrphan(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	r, findings := sweep(t, causeConfig("POST /files", "DELETE /folder"))
	require.Equal(t, []string{"orphan: POST /files, DELETE /folder"}, findings, r.String())
	require.Equal(t, "orphan: files.folder_id refers to a deleted row of folders", r.Finding.Title)
	require.Contains(t, r.String(), "** writes files, writes folders")
	require.Contains(t, r.Finding.Mend, "foreign key from files (folder_id) to folders (id)")
}

func TestARefusalIsNoSuccess(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	r, findings := sweep(t, causeConfig("POST /denied", "POST /redeem/gifts"))
	require.Contains(t, findings, "lost write: POST /denied")
	for _, f := range r.Findings {
		if f.Requests[0] == "POST /denied" {
			require.Equal(t, "refused", f.Copies[0].Status)
			require.Equal(t, "The program responded with HTTP 403, but a write of the clean run is missing.", f.Text)
		}
	}
}

// The new row has a user's credit, which equals the ID of the deleted item by chance.
func TestAnEqualNumberOfAnotherTableMakesNoOrphan(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	cfg := routedConfig(func(s routedService) {
		s.HandleFunc("DELETE /item", func(w http.ResponseWriter, _ *http.Request) {
			if s.exec(w, "select id from items where id = '2'") > 0 && s.exec(w, "select credit from users where credit = '2'") > 0 {
				s.exec(w, "with gone as (delete from items where id = 2) insert into lists (owner) values ('2')")
			}
		})
	}, func(c *apiClient) {
		c.err = execSQL(c.ctx, c.URL, "insert into items values (2, 7); insert into users (name, credit) values ('ann', 2)")
		c.send("DELETE /item", "")
	})
	cfg.Budget.Runs = 30
	r, findings := sweep(t, cfg)
	require.Equal(t, []string{"duplicate: DELETE /item"}, findings, r.String())
}

func TestTheAdviceForAnInsertBesideADeleteRemovesTheRace(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	for name, copies := range map[string][2]stepList{
		"a row is deleted unseen": {
			{"select count(*) from jobs", "insert into notes values ('{v} jobs')", "delete from jobs"},
			{"insert into jobs values (3)"},
		},
		"both pass their check": {
			{"need select count(*) = 0 from members", "delete from sessions"},
			{"need select count(*) > 0 from sessions", "insert into members (team) values (7)"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			after := func(start ...string) *report.Report {
				cfg := programs()
				for _, steps := range copies {
					cfg.Programs = append(cfg.Programs, slices.Concat(start, steps, stepList{"commit", "say done"}).program(false))
				}
				r, _ := sweep(t, cfg)
				return r
			}
			r := after("begin")
			require.NotNil(t, r.Finding, "one transaction doesn't help")
			require.Contains(t, r.Finding.Mend, "pg_advisory_xact_lock")
			require.Nil(t, after("begin", "select pg_advisory_xact_lock(1)").Finding)
			require.Contains(t, r.Finding.Mend, "SERIALIZABLE")
			require.Nil(t, after("begin isolation level serializable").Finding)
		})
	}
}
