// Package errno compares the errors of sockets in the same way on every system. On Windows,
// syscall.ECONNREFUSED and its siblings are invented numbers that no socket returns, so errors.Is
// doesn't find them. The package decides nothing about an error. Open errno.go.
package errno
