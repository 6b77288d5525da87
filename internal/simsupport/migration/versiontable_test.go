package migration

import (
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"
)

func TestPlanNamesTheVersionTables(t *testing.T) {
	for name, test := range map[string]struct {
		files map[string]string
		want  []VersionTable
	}{
		"plain SQL": {map[string]string{"a.sql": "select 1"}, nil},
		"goose": {
			map[string]string{"1_a.sql": "-- +goose Up\nselect 1", "2_b.sql": "-- +goose Up\nselect 2"},
			[]VersionTable{{"", "goose_db_version", "goose", "goose up"}},
		},
		"Sqitch": {
			map[string]string{"sqitch.plan": "a", "deploy/a.sql": "select 1"},
			[]VersionTable{{"sqitch", "changes", "Sqitch", "sqitch deploy"}},
		},
	} {
		fsys := fstest.MapFS{}
		for file, text := range test.files {
			fsys[file] = &fstest.MapFile{Data: []byte(text)}
		}
		plan, err := Read(fsys, "")
		require.NoError(t, err, name)
		require.Equal(t, test.want, plan.VersionTables, name)
	}
}
