// Package child runs the user's programs, and sees to it that none of their processes stays behind.
//
// Capture runs a copy for explore, and Attach the command of sim. On Unix a program has a session
// and so a process group of its own, which is killed when the program ends. On Linux the processes
// that have left that group are found too (orphans_linux.go). On other systems only the program's
// own process is ended. The package knows nothing of clusters. Open capture.go first.
package child
