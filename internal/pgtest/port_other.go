//go:build !linux

package pgtest

// reservePort returns a port that is free now. Only Linux lets a server share a reserved one.
func reservePort() (port int, release func() error, err error) {
	port, err = freePort()
	return port, func() error { return nil }, err
}
