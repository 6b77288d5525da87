// Package child runs the user's programs, and makes sure that none of their processes stays behind.
//
// Capture runs a copy, a service or a setup command for explore, and Attach the command of sim. On Unix
// a program has a session and so a process group of its own, which is killed when the program ends. On
// Linux the processes that have left that group are found too (orphans_linux.go). On Windows a job object
// holds a program and its descendants. watchdog.go covers the death of this process, and failure.go
// tells a crash from a reported error. The package knows nothing of clusters. Open capture.go first.
//
// The exception is AttachLasting, for the program of drain, which may start a database server.
//
// Except on Windows, a service first gets SIGTERM. A program doesn't inherit the variables that choose another
// server, such as PGSERVICE (environment.go).
package child
