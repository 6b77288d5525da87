package simnode_test

import (
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/anywriter/anywriter/internal/virtualtime"
	"github.com/anywriter/anywriter/simnode"
)

// Sessions of one node that call setval and ANALYZE at once don't conflict.
func TestSetvalAndAnalyzeAtOnce(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		sim := start(t, simnode.Config{InMemory: true})
		exec(t, connect(t, sim, 1), "create table t (n serial)")
		var wg sync.WaitGroup
		for range 4 {
			conn := connect(t, sim, 1)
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
