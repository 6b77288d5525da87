package recorder

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestARequestOutlastsItsClientForAMoment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, leave := context.WithCancel(t.Context())
		request := outlasting(client)
		time.Sleep(time.Hour)
		require.NoError(t, request.Err())

		leave()
		left := time.Now()
		<-request.Done()
		require.Equal(t, maxStreamWait, time.Since(left))
	})
}
