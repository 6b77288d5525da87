// Package page serves a live view of a cluster to a browser.
//
// One goroutine takes a frame at each interval (frame.go, samples.go), and every browser asks for the
// latest (server.go). With a simulator the page also has switches for faults, members and traffic
// (controls.go, members.go), lists the faults (faults.go), checks that writes commit (writes.go,
// headline.go), and shows what its clients do (clients.go). The files in assets are embedded as
// they are and load nothing from elsewhere. guard.go decides which requests are answered.
package page
