package socket

import (
	"crypto/tls"
	"io"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// ignoresDeadlines accepts deadlines and ignores them.
type ignoresDeadlines struct{ net.Conn }

func (ignoresDeadlines) SetDeadline(time.Time) error      { return nil }
func (ignoresDeadlines) SetReadDeadline(time.Time) error  { return nil }
func (ignoresDeadlines) SetWriteDeadline(time.Time) error { return nil }

func TestKernelSocketsAreNotWrapped(t *testing.T) {
	for _, conn := range []net.Conn{new(net.TCPConn), new(net.UnixConn), tls.Client(new(net.TCPConn), nil), WithDeadlines(ignoresDeadlines{})} {
		require.Same(t, conn, WithDeadlines(conn))
	}
}

// A read timeout loses no data and leaves the connection usable.
func TestEmulatedReadDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		here, there := net.Pipe()
		conn := WithDeadlines(ignoresDeadlines{here})
		began := time.Now()
		require.NoError(t, conn.SetDeadline(began.Add(time.Second)))
		time.AfterFunc(time.Second/2, func() { _ = conn.SetDeadline(began.Add(2 * time.Second)) })
		abandoned := make([]byte, 8)
		_, err := conn.Read(abandoned)
		require.ErrorIs(t, err, os.ErrDeadlineExceeded)
		require.Equal(t, 2*time.Second, time.Since(began), "a pending Read follows the deadline")

		_, err = there.Write([]byte("late"))
		require.NoError(t, err)
		require.NoError(t, there.Close())
		synctest.Wait()
		require.Equal(t, make([]byte, 8), abandoned)
		require.NoError(t, conn.SetDeadline(time.Time{}))
		first := make([]byte, 1)
		_, err = conn.Read(first)
		require.NoError(t, err)
		rest, err := io.ReadAll(conn)
		require.NoError(t, err)
		require.Equal(t, "late", string(first)+string(rest))
	})
}

// An interrupted write counts in full, unless the transport reports its length.
func TestEmulatedWriteDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		here, there := net.Pipe()
		conn := WithDeadlines(here)
		require.NoError(t, conn.SetDeadline(time.Now().Add(time.Second)))
		n, err := conn.Write([]byte("commit"))
		require.ErrorIs(t, err, os.ErrDeadlineExceeded)
		require.Zero(t, n)

		require.NoError(t, here.SetDeadline(time.Time{}))
		conn = WithDeadlines(ignoresDeadlines{here})
		require.NoError(t, conn.SetDeadline(past))
		n, err = conn.Write([]byte("commit"))
		require.ErrorIs(t, err, os.ErrDeadlineExceeded)
		require.Zero(t, n, "the deadline had passed before")

		require.NoError(t, conn.SetDeadline(time.Now().Add(time.Second)))
		message := []byte("commit")
		n, err = conn.Write(message)
		require.ErrorIs(t, err, os.ErrDeadlineExceeded)
		require.Equal(t, len(message), n)
		clear(message)
		require.NoError(t, conn.SetDeadline(time.Time{}))
		_, err = conn.Write([]byte("other"))
		require.Error(t, err)
		_, err = io.ReadFull(there, message)
		require.NoError(t, err)
		require.Equal(t, "commit", string(message))
	})
}

// echo returns at once from every call.
type echo struct{ ignoresDeadlines }

func (echo) Read(b []byte) (int, error)  { return len(b), nil }
func (echo) Write(b []byte) (int, error) { return len(b), nil }

func BenchmarkEmulatedDeadlines(b *testing.B) {
	conn, buf := WithDeadlines(echo{}), make([]byte, 128)
	b.ReportAllocs()
	for b.Loop() {
		_, _ = conn.Write(buf)
		_, _ = conn.Read(buf)
	}
}

// The transport runs on goroutines of the driver, where the application can't recover.
func TestPanicOfTheTransportIsAnError(t *testing.T) {
	conn := WithDeadlines(ignoresDeadlines{})
	_, err := conn.Read(make([]byte, 1))
	require.ErrorIs(t, err, errTransportPanic)
	_, err = conn.Write([]byte("x"))
	require.ErrorIs(t, err, errTransportPanic)
}
