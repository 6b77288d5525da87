package verify

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode"
)

func TestConflictsOfPlainTransactionsAreAWarning(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	for name, c := range map[string]struct {
		config simnode.Config
		keys   string
		// blamesKeys is set if the advice names the keys that spread the work.
		blamesKeys bool
	}{
		"named balancer": {simnode.Config{}, "&balancer=p2c", true},
		"DSQL":           {simnode.Config{DSQL: true}, "&balancer=p2c", false},
	} {
		t.Run(name, func(t *testing.T) {
			onSimulator(t, c.config, c.keys, func(t *testing.T, s *simulated) {
				s.config.Duration = time.Second
				r := s.run(nil)
				require.Equal(t, Held, r.Result, "%v", r)
				require.Equal(t, Held, promise(r, foreignKey).Result, "%v", r)
				require.Equal(t, Warning, promise(r, plainTx).Result, "%v", r)
				require.Contains(t, promise(r, plainTx).Advice, "RunTx")
				require.Equal(t, c.blamesKeys, strings.Contains(promise(r, plainTx).Advice, "balancer"))
			})
		})
	}
}

func TestServerWithoutForeignKeys(t *testing.T) {
	onSimulator(t, simnode.Config{Nodes: 1}, "", func(t *testing.T, s *simulated) {
		s.config.Duration = time.Second
		_, err := s.Fail(simnode.Statements("create table % references %"), "0A000", 1)
		require.NoError(t, err)
		r := s.run(nil)
		require.Equal(t, Held, r.Result, "%v", r)
		require.Equal(t, Skipped, promise(r, foreignKey).Result, "%v", r)
		require.Equal(t, Held, promise(r, plainTx).Result, "%v", r)
		require.Empty(t, s.schemas())
	})
}

// A race in which one side always fails for another reason shows nothing.
func TestRaceThatCannotRunIsNoPass(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	onSimulator(t, simnode.Config{Nodes: 1}, "", func(t *testing.T, s *simulated) {
		_, err := s.Fail(simnode.Statements("insert into %.children %"), "42501", 1000)
		require.NoError(t, err)
		r := s.run(nil)
		require.Equal(t, Unjudged, r.Result, "%v", r)
		require.Equal(t, Unjudged, promise(r, foreignKey).Result, "%v", r)
		require.Contains(t, r.Problems[0], "42501")
		require.Empty(t, s.schemas())
	})
}
