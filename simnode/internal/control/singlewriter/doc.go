// Package singlewriter is the control plane of a cluster with one writer and its replicas. It
// promotes a replica when the writer fails, serves the cluster endpoint and the reader endpoint,
// gives each new process its role, and implements Aurora's functions.
//
// The writer is the only member of the storage's configuration (rule 17 of docs/internals/protocol.md), so it
// needs no vote but its own, and a promotion shuts the old writer out (rule 8). A process keeps its
// role for life: a node changes its role by a restart.
//
// The Controller sees faults as they are injected and sends no probes, so a busy machine causes no
// failover. It knows nodes only by their numbers. Open controller.go first.
// endpoints.go says where each endpoint leads.
package singlewriter
