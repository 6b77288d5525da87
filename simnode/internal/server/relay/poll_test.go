package relay

import (
	"net"
	"runtime"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/anywriter/anywriter/internal/virtualtime"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func yes() bool { return true }
func no() bool  { return false }

// peer is a socket that becomes readable a while after each statement. A look takes 10 µs.
type peer struct {
	poller
	due time.Time
}

func newPeer() *peer {
	p := &peer{}
	p.readable = func() bool {
		time.Sleep(10 * time.Microsecond)
		return !time.Now().Before(p.due)
	}
	return p
}

// polled gives the time that is spent polling for n answers, each of which takes so long.
func (p *peer) polled(n int, takes time.Duration, alone, taken func() bool) time.Duration {
	began := time.Now()
	for range n {
		p.due = time.Now().Add(takes)
		p.await(alone, taken)
	}
	return time.Since(began)
}

func TestPollingIsBounded(t *testing.T) {
	const quick, slow = 50 * time.Microsecond, time.Second
	virtualtime.Test(t, func(t *testing.T) {
		assert.Equal(t, 100*quick, newPeer().polled(100, quick, yes, no), "each quick answer is waited for")
		assert.Zero(t, newPeer().polled(100, quick, no, no), "nothing is polled under load")
		assert.Zero(t, newPeer().polled(100, quick, yes, yes), "nor what has been read")

		p := newPeer()
		assert.Equal(t, pollLimit, p.polled(1, slow, yes, no))
		assert.Less(t, p.polled(10000, slow, yes, no), 10000*time.Microsecond, "slow answers cost under 1 µs each")
		p.polled(maxPause+1, quick, yes, no)
		assert.Equal(t, 100*quick, p.polled(100, quick, yes, no), "polling comes back with quick answers")
		assert.Equal(t, 2*pollLimit, p.polled(3, slow, yes, no), "and pauses begin at one statement again")
	})
}

func TestPollingReadsNothing(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(2))
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer func() { _ = listener.Close() }()
	near, err := net.Dial("tcp", listener.Addr().String())
	require.NoError(t, err)
	defer func() { _ = near.Close() }()
	far, err := listener.Accept()
	require.NoError(t, err)
	defer func() { _ = far.Close() }()

	readable := newPoller(near).readable
	if readable == nil {
		t.Skip("sockets are not polled on", runtime.GOOS)
	}
	assert.False(t, readable())
	_, err = far.Write([]byte("ab"))
	require.NoError(t, err)
	for _, want := range "ab" {
		if want == 'b' { // it has come with the first
			assert.True(t, readable())
		}
		var got [1]byte
		_, err = near.Read(got[:])
		require.NoError(t, err)
		assert.EqualValues(t, want, got[0])
	}
	assert.False(t, readable())
	require.NoError(t, near.Close())
	assert.True(t, readable(), "a closed socket ends a poll")

	runtime.GOMAXPROCS(1)
	assert.Nil(t, newPoller(far).readable, "the only processor is not spent on polling")
}
