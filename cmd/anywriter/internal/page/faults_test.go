package page

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestAFaultBySQLShowsInTheListOnTheCardsAndInTheHeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := openSimPage(t)
		for _, c := range []struct {
			call, cards string
			pressed     []string
		}{
			{"partition(2)", "2", []string{"Partition node 2"}},
			{"partition('{1,2}', '{3}')", "3", []string{"Partition node 3"}},
			{"partition('clients', '{2,3}')", "23", []string{"Partition node 2", "Partition node 3"}},
			{"partition_one_way(2, 3)", "23", []string{"Partition node 2", "Partition node 3"}},
			{"partition('storage 3', 'head 1')", "", nil},
			{"set_latency('clients', 2, '5ms')", "2", []string{"Slow node 2"}},
			{"set_loss(3, 'storage', 0.01)", "3", nil},
			{"set_max_connections(2, 1)", "2", nil},
			{"drain(2)", "2", nil},
			{"set_lag(2, '5ms')", "2", []string{"Lag node 2"}},
			{"set_read_only(3)", "3", []string{"Read-only node 3"}},
			{"reject_commits(1000)", "123", nil},
			{"lose_commit_reply()", "123", nil},
			{"fail_after_commit(node => 2)", "2", nil},
			{"fail('insert%')", "123", nil},
			{"delay('insert%', node => 3)", "3", nil},
			{"cut_before('insert%')", "123", nil},
			{"cut_after('insert%')", "123", nil},
			{"cut_within('insert%')", "123", nil},
			{"slow_storage(4, '5ms')", "", []string{"Slow storage 4"}},
		} {
			require.NoError(t, p.exec("select simnode."+c.call), c.call)
			f := p.frameAfter(time.Second)
			require.Len(t, f.Faults, 1, c.call)
			if assert.NotEmpty(t, f.Statements, c.call) {
				assert.Equal(t, "select simnode."+c.call, f.Statements[0].SQL)
			}
			assert.Contains(t, f.Headline, f.Faults[0].Text, c.call)
			cards := ""
			for i, n := range f.Nodes {
				if len(n.Faults) > 0 {
					assert.Equal(t, []string{f.Faults[0].Text}, n.Faults)
					cards += fmt.Sprint(i + 1)
				}
			}
			assert.Equal(t, c.cards, cards, c.call)
			assert.Equal(t, c.pressed, pressed(p.switches), c.call)
			require.NoError(t, p.switches.heal())
		}
	})
}
