package mvcc

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode/internal/cache/notify"
)

// A trigger may notify for each of many rows.
func TestManyNotifications(t *testing.T) {
	f := newFixture(t)
	tx := f.begin(ReadCommitted)
	defer tx.Finish()
	const many = 100000
	began := longtest.CPUTime()
	tx.Notify(notify.Notification{Channel: "first"})
	mark := tx.Savepoint()
	for range 2 {
		for i := range many {
			tx.Notify(notify.Notification{Channel: "c", Payload: strconv.Itoa(i)})
		}
	}
	require.Len(t, tx.notifications.list, 1+many)
	tx.RollbackTo(mark)
	tx.Notify(notify.Notification{Channel: "first"})
	tx.Notify(notify.Notification{Channel: "c", Payload: "1"})
	require.Len(t, tx.notifications.list, 2)
	require.Less(t, longtest.CPUTime()-began, 5*time.Second)
}
