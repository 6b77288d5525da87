package errno

import (
	"errors"
	"io/fs"
	"net"
	"os"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestIs(t *testing.T) {
	refused := &net.OpError{Op: "dial", Err: os.NewSyscallError("connectex", syscall.Errno(10061))}
	for _, c := range []struct {
		err, target error
		want        bool
	}{
		{refused, syscall.ECONNREFUSED, true},
		{refused, syscall.ECONNRESET, false},
		{errors.Join(syscall.Errno(10051), refused), syscall.ECONNREFUSED, true},
		{syscall.ECONNREFUSED, syscall.ECONNREFUSED, true},
		{syscall.Errno(10013), fs.ErrPermission, true},
		{syscall.Errno(10053), syscall.ECONNABORTED, true},
		{syscall.Errno(10053), syscall.EPIPE, true},
		{nil, syscall.ECONNREFUSED, false},
	} {
		assert.Equal(t, c.want, Is(c.err, c.target), "%v is %v", c.err, c.target)
	}
}
