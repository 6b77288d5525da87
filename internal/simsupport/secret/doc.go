// Package secret says what counts as a secret in Explore's reports and on the simulator's page: in rows, in SQL,
// in HTTP calls and in command lines. Reports end up in CI logs, and a program under test may run with real credentials.
//
// It judges by names and by well-known formats, and never logs or stores a value. Open secret.go first.
package secret
