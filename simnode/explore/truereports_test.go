package explore_test

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode/explore"
)

// pairOf explores two scripts beside each other.
func pairOf(a, b stepList) explore.Config { return programs(a.program(false), b.program(false)) }

func TestAdviceForARaceFitsItsTrace(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	const compute, overwrote, changedColumns = "n + 1", "overwrote", "only the columns"
	for name, test := range map[string]struct {
		cfg  explore.Config
		want []string
	}{
		"a sum": {twoCopies("select points from users", "update users set points = {v} + {c}"), []string{compute, overwrote}},
		"a whole-row save": {
			pairOf(stepList{"select points from users", "update users set name = 'bob', points = {v}"}, stepList{"update users set points = 7"}),
			[]string{overwrote, changedColumns},
		},
		"a text": {twoCopies("select name from users", "update users set name = '{v}-{c}'"), []string{overwrote}},
		"no UPDATE changes a row": {cfg: twoCopies("need select points >= 60 from users", "update users set points = 0 where id = 9",
			"update users set points = points - 60")},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := explored(t, test.cfg)
			require.NotNil(t, r.Finding, "%v", r)
			for _, claim := range []string{compute, overwrote, changedColumns} {
				require.Equal(t, slices.Contains(test.want, claim), strings.Contains(r.Finding.Text+r.Finding.Mend, claim), "%q in %v", claim, r)
			}
		})
	}
}

func TestADifferenceOnlyInATimeFromTheClockRanksLast(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	cfg := alone("try "+touch, addNote, "try select name from users")
	cfg.KeepGoing = true
	r := explored(t, cfg)
	require.Len(t, r.Findings, 2, "%v", r)
	require.Equal(t, []string{"users.seen_at"}, r.Findings[1].Columns, "%v", r)
}

func TestNotesOfOneKindAreOneNote(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	cfg := routedConfig(func(s routedService) {
		s.HandleFunc("POST /{table}", func(w http.ResponseWriter, r *http.Request) {
			s.exec(w, "insert into "+r.PathValue("table")+" values (random())")
		})
	}, send("POST /red", "POST /green", "POST /blue"))
	cfg.Budget.Runs, cfg.Init = 80, func(ctx context.Context, url string) error {
		return execSQL(ctx, url, "create table red (n float); create table green (n float); create table blue (n float)")
	}
	r, _ := sweep(t, cfg)
	notes := slices.DeleteFunc(slices.Clone(r.Notes), func(note string) bool { return !strings.Contains(note, "aren't compared") })
	require.Len(t, notes, 1, r.String())
	require.Contains(t, notes[0], "red.n, green.n, blue.n")
}

func TestEverythingBelowASecretsNameIsHidden(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	r := explored(t, alone(`try insert into notes values ('{"password": {"first": "opensesame", "old": ["letmeinnow"]}, "city": "Amsterdam"}')`))
	require.NotNil(t, r.Finding)
	require.NotContains(t, r.String(), "opensesame")
	require.NotContains(t, r.String(), "letmeinnow")
	require.Contains(t, r.String(), "Amsterdam")
}
