package dials

import (
	"context"
	"errors"
	"io"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestServerIsFullUntilALoginShowsOtherwise(t *testing.T) {
	errFull := errors.New("too many clients")
	for name, c := range map[string]struct{ login, want error }{
		"success":     {nil, nil},
		"closed port": {syscall.ECONNREFUSED, nil},
		"other error": {io.ErrUnexpectedEOF, errFull},
		"timeout":     {context.DeadlineExceeded, errFull},
		"hook":        {errors.New("no token"), errFull},
	} {
		t.Run(name, func(t *testing.T) {
			l := New(Config{
				IsTooManyConns: func(err error) bool { return errors.Is(err, errFull) },
				IsUnreachable:  func(err error) bool { return errors.Is(err, syscall.ECONNREFUSED) },
			})
			require.True(t, l.RecordConnect(1, errFull))
			require.False(t, l.RecordConnect(2, c.login))
			require.Equal(t, c.want, l.BackoffErr(3, 1))
		})
	}
}
