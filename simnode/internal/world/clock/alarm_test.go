package clock

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestAlarmSignalsOnlyAtItsLastTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		alarm, began := NewAlarm(), time.Now()
		alarm.Reset(time.Second)
		alarm.Reset(time.Minute)
		<-alarm.C
		require.Equal(t, time.Minute, time.Since(began))

		alarm.Reset(time.Second)
		alarm.Stop()
		select {
		case <-alarm.C:
			t.Fatal("a stopped alarm has signalled")
		case <-time.After(time.Hour):
		}
	})
}
