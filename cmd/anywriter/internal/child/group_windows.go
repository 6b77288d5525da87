package child

import (
	"cmp"
	"context"
	"os"
	"os/exec"
	"runtime"
	"syscall"
	"unsafe"

	"golang.org/x/sys/windows"
)

// group is a program with its descendants, in a job object. Windows kills them when the job's handle
// is closed, also by the death of this process.
type group struct {
	cmd *exec.Cmd
	job windows.Handle
	// lasting is set if the processes may outlive the program and this process.
	lasting bool
}

// start starts the program. Unless it fails, the caller must close the group.
func (g *group) start(bool) (err error) {
	if g.job, err = windows.CreateJobObject(nil, nil); err != nil {
		return os.NewSyscallError("CreateJobObject", err)
	}
	// The program is suspended until it is in the job, so that none of its children starts outside.
	g.cmd.SysProcAttr = cmp.Or(g.cmd.SysProcAttr, new(syscall.SysProcAttr))
	g.cmd.SysProcAttr.CreationFlags |= windows.CREATE_SUSPENDED
	if err := g.cmd.Start(); err != nil {
		g.close()
		return err
	}
	if err = g.resumeInJob(); err != nil {
		_, _ = g.cmd.Process.Kill(), g.cmd.Wait()
		g.close()
	}
	return err
}

func (g *group) resumeInJob() error {
	var limits windows.JOBOBJECT_EXTENDED_LIMIT_INFORMATION
	if !g.lasting {
		limits.BasicLimitInformation.LimitFlags = windows.JOB_OBJECT_LIMIT_KILL_ON_JOB_CLOSE
	}
	var pinner runtime.Pinner // the call takes the address as a number
	pinner.Pin(&limits)
	defer pinner.Unpin()
	_, err := windows.SetInformationJobObject(g.job, windows.JobObjectExtendedLimitInformation, uintptr(unsafe.Pointer(&limits)), uint32(unsafe.Sizeof(limits)))
	if err != nil {
		return os.NewSyscallError("SetInformationJobObject", err)
	}
	process, err := windows.OpenProcess(windows.PROCESS_SET_QUOTA|windows.PROCESS_TERMINATE|windows.PROCESS_SUSPEND_RESUME, false, uint32(g.cmd.Process.Pid))
	if err != nil {
		return os.NewSyscallError("OpenProcess", err)
	}
	defer windows.CloseHandle(process)
	if err := windows.AssignProcessToJobObject(g.job, process); err != nil {
		return os.NewSyscallError("AssignProcessToJobObject", err)
	}
	// ResumeThread needs the handle of the first thread, which package os has closed.
	if status, _, _ := windows.NewLazySystemDLL("ntdll.dll").NewProc("NtResumeProcess").Call(uintptr(process)); status != 0 {
		return os.NewSyscallError("NtResumeProcess", windows.NTStatus(status))
	}
	return nil
}

// signal kills the processes, unless s is Ctrl-C, which the console has sent to them all.
func (g *group) signal(s os.Signal) error {
	if s == os.Interrupt {
		return nil
	}
	_ = g.cmd.Process.Kill() // it may not be in the job yet
	return windows.TerminateJobObject(g.job, 1)
}

// exists reports whether a process is left.
func (g *group) exists() bool {
	var accounting struct { // JOBOBJECT_BASIC_ACCOUNTING_INFORMATION
		_               [4]int64
		_, _, active, _ uint32
	}
	var pinner runtime.Pinner // the call takes the address as a number
	pinner.Pin(&accounting)
	defer pinner.Unpin()
	err := windows.QueryInformationJobObject(g.job, windows.JobObjectBasicAccountingInformation, uintptr(unsafe.Pointer(&accounting)), uint32(unsafe.Sizeof(accounting)), nil)
	return err == nil && accounting.active > 0
}

func (g *group) close() { _ = windows.CloseHandle(g.job) }

func newSession(bool) *syscall.SysProcAttr { return nil }

// shellCommand prefers sh, as make does, so that one command line can serve a team on all systems.
func shellCommand(ctx context.Context, line string) *exec.Cmd {
	if sh, err := exec.LookPath("sh"); err == nil {
		return exec.CommandContext(ctx, sh, "-c", line)
	}
	cmd := exec.CommandContext(ctx, cmp.Or(os.Getenv("ComSpec"), "cmd.exe"))
	// cmd.exe doesn't follow the usual rules for quoting arguments. With /s it removes the outer
	// quotes and leaves the rest; /d skips the user's AutoRun commands.
	cmd.SysProcAttr = &syscall.SysProcAttr{CmdLine: syscall.EscapeArg(cmd.Path) + ` /d /s /c "` + line + `"`}
	return cmd
}

func isFatalSignal(syscall.Signal) bool { return false }
