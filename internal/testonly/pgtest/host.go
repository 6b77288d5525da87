package pgtest

import (
	"cmp"
	"net"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

// defaultPort is the port of a server that has a Host to itself.
const defaultPort = 5432

// Host is a network namespace of Linux for one machine, whose server admits the clients of its subnet. Entering
// the namespace takes root and nsenter. The zero value is the loopback of this process.
type Host struct {
	// Namespace is the file to which the namespace is bound.
	Namespace string
	// IP is the host's address in the namespace.
	IP string
}

func (h Host) isRemote() bool { return h.Namespace != "" }

func (h Host) ip() string { return cmp.Or(h.IP, "127.0.0.1") }

// reserveAddr is ReserveAddr for a program on the host.
func (h Host) reserveAddr(t testing.TB) string {
	_, port, _ := strings.Cut(ReserveAddr(t), ":")
	return net.JoinHostPort(h.ip(), port)
}

// clients returns the addresses that may log in, in the syntax of pg_hba.conf.
func (h Host) clients() string {
	if h.isRemote() {
		return "samenet"
	}
	return "127.0.0.1/32"
}

// command returns a command that runs a program on the host. The command's process becomes the program.
func (h Host) command(owner *account, program string, args ...string) *exec.Cmd {
	if !h.isRemote() {
		cmd := exec.Command(program, args...)
		owner.apply(cmd)
		return cmd
	}
	cmd := exec.Command("nsenter", slices.Concat(owner.nsenterFlags(), []string{"--net=" + h.Namespace, program}, args)...)
	ownGroup(cmd)
	return cmd
}
