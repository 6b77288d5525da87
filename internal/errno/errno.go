package errno

import (
	"errors"
	"syscall"
)

// winsock gives, for a code of Windows Sockets, what Linux reports in the same situation. No other
// system uses these numbers, so the table needs no build tag and is tested everywhere.
var winsock = [...]struct{ code, posix syscall.Errno }{
	{10013, syscall.EACCES},       // WSAEACCES
	{10024, syscall.EMFILE},       // WSAEMFILE
	{10051, syscall.ENETUNREACH},  // WSAENETUNREACH
	{10052, syscall.ETIMEDOUT},    // WSAENETRESET: keepalives got no response
	{10053, syscall.EPIPE},        // WSAECONNABORTED: usually after a write to a peer that has closed
	{10053, syscall.ECONNABORTED}, // WSAECONNABORTED
	{10054, syscall.ECONNRESET},   // WSAECONNRESET
	{10055, syscall.ENOBUFS},      // WSAENOBUFS
	{10058, syscall.EPIPE},        // WSAESHUTDOWN
	{10060, syscall.ETIMEDOUT},    // WSAETIMEDOUT
	{10061, syscall.ECONNREFUSED}, // WSAECONNREFUSED
	{10065, syscall.EHOSTUNREACH}, // WSAEHOSTUNREACH
}

// Is is errors.Is, except that a code of Windows Sockets also matches what its POSIX counterpart does.
func Is(err, target error) bool {
	for _, e := range winsock {
		if errors.Is(e.posix, target) && errors.Is(err, e.code) {
			return true
		}
	}
	return errors.Is(err, target)
}
