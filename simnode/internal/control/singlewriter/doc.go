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
//
// A writer that is cut off only from its clients stays the writer. A replica's locks are local, so a transaction
// there may find that the writer has dropped a table (42P01). simnode.replica_lag_ms is the age of the oldest
// commit that a replica lacks. With simnode.read_after_write = cluster, a node that lacks commits and is cut off
// from the storage returns 57P03. In REPEATABLE READ and SERIALIZABLE that setting can't change after the first
// query (25001).
//
// # Aurora
//
// No real Aurora was tried. The functions follow Aurora's User Guide on [aurora_replica_status] and [fault
// injection], [AWS's Go wrapper], and [users' reports] of the WAL functions. The types of columns and arguments and
// the codes of errors are the simulator's choice.
//
//   - aurora_version() is the simulated version, such as 15.0.0 or 18.6.0.
//   - aurora_db_instance_identifier() is instance-1 on node 1.
//   - aurora_replica_status() has a row for each instance, with server_id, session_id (MASTER_SESSION_ID for the
//     writer), the LSNs, replica_lag_in_msec and last_update_timestamp. cpu is 0, and counters are NULL.
//   - aurora_show_volume_status() shows six disks and six storage nodes.
//   - SHOW rds.extensions returns aurora_stat_utils.
//   - pg_current_wal_lsn() and related functions, pg_control_checkpoint(), pg_walfile_name() and pg_switch_wal()
//     fail with 55000. pg_last_wal_receive_lsn() and the other WAL functions of a standby fail with 0A000.
//
// All fault injection queries but the crash return at once, and their fault ends after the given seconds or with
// Sim.Heal. A commit needs four of the six storage nodes, so clients notice disk faults only if three storage nodes
// have one.
//
//   - aurora_inject_crash('instance' | 'dispatcher' | 'node') restarts the node at once, without a failover. The
//     three kinds act alike, but a replica has no dispatcher.
//   - aurora_inject_replica_failure(percent, seconds, name) drops that share of the messages to a replica, or with
//     an empty name to all replicas.
//   - aurora_inject_disk_failure(percent, index, is_disk, seconds) drops that share of the requests to storage node
//     index, 0 to 5. Each storage node has one disk, so is_disk makes no difference.
//   - aurora_inject_disk_congestion(percent, index, is_disk, seconds, min, max) delays that storage node's requests
//     by min to max milliseconds, during that share of the time.
//
// [aurora_replica_status]: https://docs.aws.amazon.com/AmazonRDS/latest/AuroraUserGuide/aurora_replica_status.html
// [fault injection]: https://github.com/awsdocs/amazon-aurora-user-guide/blob/0e3da14ad70b16dce8f13aa237c0f76705f45f1c/doc_source/AuroraPostgreSQL.Managing.FaultInjectionQueries.md
// [AWS's Go wrapper]: https://github.com/aws/aws-advanced-go-wrapper
// [users' reports]: https://github.com/DataDog/integrations-core/issues/20356
package singlewriter
