package verify

import (
	"io"
	"net"
	"testing"

	"github.com/stretchr/testify/require"
)

// quickServer has a response at once, and calls duringWrite before a Write returns.
type quickServer struct {
	net.Conn
	duringWrite func()
}

func (s *quickServer) Read(response []byte) (int, error) { return len(response), nil }

func (s *quickServer) Write(request []byte) (int, error) {
	s.duringWrite()
	return len(request), nil
}

func (s *quickServer) Close() error { return nil }

// pgx reads in the background while a write is slow, as it may be on a busy machine.
func TestCutAfterRequestLosesAnEarlyResponse(t *testing.T) {
	server := new(quickServer)
	conn := &cutConn{Conn: server, cutter: new(cutter)}
	var readErr error
	server.duringWrite = func() { _, readErr = conn.Read(make([]byte, 1)) }
	conn.planned.Store(&cut{point: afterRequest, commit: true})
	_, err := conn.Write([]byte("commit"))
	require.NoError(t, err)
	require.ErrorIs(t, readErr, io.EOF)
	require.EqualValues(t, 1, conn.cutter.commitCuts.Load())
}
