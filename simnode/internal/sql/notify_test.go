package sql_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
)

// TestNotify sends notifications from one node to a session that waits on another, and the
// rows that they tell of can be read there at once.
func TestNotify(t *testing.T) {
	_, a, b, c := simbed.Trio(t, simnode.Config{InMemory: true})
	simbed.Exec(t, a, "create table t (id int8 primary key)")
	simbed.Exec(t, b, "listen news")
	for i := range 20 {
		simbed.Exec(t, a, fmt.Sprintf("begin; insert into t values (%d); notify news, '%d'; commit", i, i))
		if i%3 == 0 {
			simbed.Exec(t, b, "select 1") // a session that is busy hears of them, too
		}
		n, err := b.WaitForNotification(t.Context())
		require.NoError(t, err)
		require.Equal(t, "news", n.Channel)
		require.Equal(t, fmt.Sprint(i), n.Payload)
		require.Equal(t, a.PgConn().PID(), n.PID)
		require.Equal(t, fmt.Sprint(i+1), simbed.Value(t, c, "select count(*) from t"))
	}

	simbed.Exec(t, b, "begin")
	simbed.Exec(t, a, "notify news, 'later'")
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	_, err := c.WaitForNotification(ctx)
	require.Error(t, err, "it listens to nothing")
	simbed.Exec(t, b, "commit")
	n, err := b.WaitForNotification(t.Context())
	require.NoError(t, err)
	require.Equal(t, "later", n.Payload)
}

func TestNotifyBeforeSetTransaction(t *testing.T) {
	_, a, b, _ := simbed.Trio(t, simnode.Config{InMemory: true})
	simbed.Exec(t, b, "listen news")
	simbed.Exec(t, a, "begin; notify news, 'first'; set transaction isolation level serializable; notify news, 'second'; commit")
	n, err := b.WaitForNotification(t.Context())
	require.NoError(t, err)
	require.Equal(t, "first", n.Payload)
}
