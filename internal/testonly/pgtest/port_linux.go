package pgtest

import (
	"errors"
	"fmt"
	"sync"
	"syscall"
)

// reservePort returns a free port of the loopback, which the kernel gives to no other program until
// release is called. A server can still listen there, and connections are refused while none does.
func reservePort() (port int, release func() error, err error) {
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		return 0, nil, fmt.Errorf("reserve a port: %w", err)
	}
	release = sync.OnceValue(func() error { return syscall.Close(fd) })
	var addr syscall.Sockaddr
	err = syscall.Bind(fd, &syscall.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}})
	if err == nil {
		err = syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1)
	}
	if err == nil {
		addr, err = syscall.Getsockname(fd)
	}
	if err != nil {
		return 0, nil, fmt.Errorf("reserve a port: %w", errors.Join(err, release()))
	}
	return addr.(*syscall.SockaddrInet4).Port, release, nil
}
