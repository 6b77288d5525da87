package sessionlock

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestMustYield(t *testing.T) {
	own, other := lockRow{pid: "1", database: "a", tx: "1/1"}, lockRow{pid: "2", database: "a", tx: "2/1"}
	elsewhere := lockRow{pid: "3", database: "b", tx: "3/1"}
	held := lockRow{pid: "1", database: "a", tx: "1/1", granted: true}
	indexAwaits := func(tx string) lockRow { return lockRow{pid: "9", tx: "9/1", awaitedTx: tx} }
	for name, c := range map[string]struct {
		rows      lockWaits
		yieldedTo string
		want      bool
	}{
		"no index":                            {lockWaits{own, other}, "", false},
		"the index has ended":                 {lockWaits{own}, "9/1", false},
		"it blocks an index":                  {lockWaits{own, indexAwaits("1/1")}, "", true},
		"its cancel request was lost":         {lockWaits{own, indexAwaits("1/1")}, "9/1", true},
		"it has got its lock":                 {lockWaits{held, indexAwaits("1/1")}, "", false},
		"it has another lock":                 {lockWaits{own, held, indexAwaits("1/1")}, "", false},
		"its statement hasn't arrived":        {lockWaits{other, indexAwaits("2/1")}, "", false},
		"another waiter blocks an index":      {lockWaits{own, other, indexAwaits("2/1")}, "", true},
		"that waiter never yields":            {lockWaits{own, other, indexAwaits("2/1")}, "9/1", false},
		"that waiter is in another database":  {lockWaits{own, elsewhere, indexAwaits("3/1")}, "", false},
		"an index waits for a long statement": {lockWaits{own, indexAwaits("5/1")}, "", false},
	} {
		indexes, must := c.rows.mustYield("1", c.yieldedTo)
		require.Equal(t, c.want, must, name)
		if must {
			require.Equal(t, "9/1", indexes, name)
		}
	}
}
