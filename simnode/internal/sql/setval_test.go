package sql_test

import (
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"

	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
)

// Sessions of one node that call setval and ANALYZE at once don't conflict.
func TestSetvalAndAnalyzeAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim := simbed.Start(t, simnode.Config{InMemory: true})
		simbed.Exec(t, simbed.Connect(t, sim, 1), "create table t (n serial)")
		var wg sync.WaitGroup
		for range 4 {
			conn := simbed.Connect(t, sim, 1)
			wg.Go(func() { // ends after its rounds
				for range 5 {
					_, err := conn.Exec(t.Context(), "select setval('t_n_seq', 5); insert into t default values; analyze t")
					assert.NoError(t, err)
				}
			})
		}
		wg.Wait()
	})
}

// With blocks, no node keeps the few values that a sequence has left from the others.
func TestNodesShareASmallSequence(t *testing.T) {
	for _, c := range []struct{ setup, want string }{
		{"create sequence s maxvalue 5", "1 2 3 4 5 2200H"},
		{"create sequence s maxvalue 3 cycle", "1 2 3 1 2 3 1"},
		{"create sequence s increment -2 minvalue -7", "-1 -3 -5 -7 2200H"},
		{"create sequence s as smallint; select setval('s', 32763)", "32764 32765 32766 32767 2200H"},
		{"create sequence s as smallint; select count(nextval('s')) from generate_series(1, 32763)", "32764 32765 32766 32767 2200H"},
		{"create sequence s; select nextval('s'); alter sequence s maxvalue 4", "2 3 4 2200H"},
	} {
		t.Run(c.setup, func(t *testing.T) {
			simbed.Virtual(t, simnode.Config{SequenceBlocks: true}, func(t *testing.T, sim *simnode.Sim) {
				simbed.Exec(t, simbed.Connect(t, sim, 3), c.setup)
				var got []string
				for i := range strings.Fields(c.want) {
					var next string
					err := simbed.Connect(t, sim, 1+i%3).QueryRow(t.Context(), "select nextval('s')::text").Scan(&next)
					got = append(got, next+simbed.SQLState(err))
				}
				assert.Equal(t, c.want, strings.Join(got, " "))
			})
		})
	}
}
