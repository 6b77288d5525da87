// Package pgpool holds only tests: the driver behind a real Pgpool-II, in streaming and in native
// replication mode. docs/guides/proxies.md describes what they show. Open rig_test.go first.
package pgpool
