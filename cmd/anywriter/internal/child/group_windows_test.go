package child

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestMain also plays the programs that the tests run.
func TestMain(m *testing.M) {
	switch os.Getenv("ROLE") {
	case "echo":
		fmt.Printf("%q", os.Args[1:])
	case "crash":
		accessViolation := uint32(0xC0000005)
		os.Exit(int(accessViolation))
	case "serve":
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err == nil {
			fmt.Println(listener.Addr())
			_, _ = listener.Accept()
		}
	default:
		m.Run()
	}
}

// withoutSh returns a command line for cmd.exe that runs this program in a role.
func withoutSh(t *testing.T, role, arguments string) (*Family, Command) {
	t.Setenv("PATH", "")
	self, err := os.Executable()
	require.NoError(t, err)
	f := new(Family)
	t.Cleanup(f.Close)
	return f, Command{Name: "it", Line: `"` + self + `" ` + arguments, Env: append(os.Environ(), "ROLE="+role)}
}

func TestLineRunsWithoutSh(t *testing.T) {
	f, c := withoutSh(t, "echo", `"a  b" %ROLE% && echo.`)
	output, err := f.Capture(t.Context(), c)
	require.NoError(t, err)
	require.Equal(t, `["a  b" "echo"]`+"\r\n", output)
}

func TestExceptionIsACrash(t *testing.T) {
	f, c := withoutSh(t, "crash", "")
	_, err := f.Capture(t.Context(), c)
	var failure *Failure
	require.ErrorAs(t, err, &failure)
	require.True(t, failure.Crashed, "%v", err)
}

// cmd.exe stays the parent of a service, so killing the program's own process isn't enough.
func TestStoppedServiceFreesItsPort(t *testing.T) {
	f, c := withoutSh(t, "serve", "")
	stdin, err := os.Open(os.DevNull)
	require.NoError(t, err)
	defer stdin.Close()
	output, echo := io.Pipe()
	c.Console = &Console{Stdin: stdin, Stdout: echo, Stderr: io.Discard}
	ctx, stop := context.WithCancel(t.Context())
	lines := bufio.NewScanner(output)
	go func() { // ends with the first line
		lines.Scan()
		stop()
	}()
	_, _ = f.Capture(ctx, c)
	_ = echo.Close()
	<-ctx.Done()
	require.NotEmpty(t, lines.Text())
	listener, err := net.Listen("tcp", lines.Text())
	require.NoError(t, err)
	require.NoError(t, listener.Close())
}
