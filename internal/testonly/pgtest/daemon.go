package pgtest

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"
)

// ErrNoProgram is returned, wrapped, when PgBouncer, Pgpool-II, Patroni, etcd or HAProxy isn't found.
var ErrNoProgram = errors.New("not found in PATH or /usr/sbin")

func findProgram(name string) (string, error) {
	for _, candidate := range []string{name, "/usr/sbin/" + name} {
		if path, err := exec.LookPath(candidate); err == nil {
			return path, nil
		}
	}
	return "", fmt.Errorf("%s: %w", name, ErrNoProgram)
}

// daemonScript becomes the program. A child waits for the end of the input, which comes
// when the test process ends in whatever way, and then kills the program's process group.
const daemonScript = `
exec 3<&0 </dev/null
{ cat <&3 >/dev/null; kill -KILL 0; } &
exec "$@" 3<&-
`

// daemon is a program in a process group of its own that never outlives the test process.
type daemon struct {
	cmd  *exec.Cmd
	pipe *os.File // the end of the script's input that only this process holds
}

// startDaemon runs a program on a host, in the folder root, and appends its output to root/log.
func startDaemon(host Host, owner *account, root, name string, args ...string) (*daemon, error) {
	program, err := findProgram(name)
	if err != nil {
		return nil, err
	}
	return startScript(host, owner, root, name, daemonScript, append([]string{program}, args...)...)
}

// startScript is startDaemon for a shell script, which must end its program at the end of its input.
func startScript(host Host, owner *account, root, name, script string, args ...string) (*daemon, error) {
	log, err := os.OpenFile(filepath.Join(root, "log"), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return nil, err
	}
	defer log.Close()
	read, write, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer read.Close()
	cmd := host.command(owner, "/bin/sh", append([]string{"-c", script, "pgtest-" + name}, args...)...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = read, log, log
	cmd.Env, cmd.Dir = append(serverEnv(), "HOME="+root), root
	if err := cmd.Start(); err != nil {
		return nil, errors.Join(err, write.Close())
	}
	return &daemon{cmd: cmd, pipe: write}, nil
}

// Close kills the program's process group and waits for the program. A second call does nothing.
func (d *daemon) Close() error {
	if d.cmd.ProcessState != nil {
		return nil
	}
	err := signal(-d.cmd.Process.Pid, sigKill)
	_ = d.cmd.Wait() // it was killed
	return errors.Join(err, d.pipe.Close())
}

// finish ends the script's input and waits for the script. After the timeout it kills the process
// group. A second call does nothing.
func (d *daemon) finish(timeout time.Duration) error {
	if d.cmd.ProcessState != nil {
		return nil
	}
	group := -d.cmd.Process.Pid
	kill := time.AfterFunc(timeout, func() { _ = signal(group, sigKill) }) // Wait reports it
	defer kill.Stop()
	return errors.Join(d.pipe.Close(), d.cmd.Wait())
}
