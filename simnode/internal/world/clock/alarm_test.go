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
		require.True(t, alarm.Wait())
		require.Equal(t, time.Minute, time.Since(began))

		alarm.Reset(time.Second)
		alarm.Stop()
		time.AfterFunc(time.Hour, alarm.Wake)
		require.False(t, alarm.Wait(), "a stopped alarm has signalled")
		require.Equal(t, time.Minute+time.Hour, time.Since(began))
	})
}

func TestAWakeBeforeTheWaitIsKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		alarm := NewAlarm()
		alarm.Wake()
		alarm.Wake()
		require.False(t, alarm.Wait())
		alarm.Reset(time.Second)
		require.True(t, alarm.Wait(), "two wakes end one wait")
	})
}
