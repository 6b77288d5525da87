//go:build !linux || !(amd64 || arm64) || msan || asan

package socket

import (
	"net"
	"syscall"
)

// directIO leaves all reads and writes to the transport; see direct_linux.go.
type directIO struct{}

func (*directIO) init(net.Conn, syscall.RawConn) {}

// Read is conn.Read.
func (*directIO) Read(conn net.Conn, b []byte) (int, error) { return conn.Read(b) }

// Write is conn.Write.
func (*directIO) Write(conn net.Conn, b []byte) (int, error) { return conn.Write(b) }
