package explore_test

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestARacesTraceShowsTheConflict(t *testing.T) {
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
	t.Parallel()
	r, findings := sweep(t, causeConfig("POST /files", "DELETE /folder"))
	require.Equal(t, []string{"orphan: POST /files, DELETE /folder"}, findings, r.String())
	require.Equal(t, "orphan: files.folder_id refers to a deleted row of folders", r.Finding.Title)
	require.Contains(t, r.String(), "** writes files, writes folders")
	require.Contains(t, r.Finding.Mend, "foreign key from files (folder_id) to folders (id)")
}

func TestARefusalIsNoSuccess(t *testing.T) {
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
