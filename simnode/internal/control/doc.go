// Package control is the wing that acts on a running cluster: the addresses of its machines
// (address), the faults with their bookkeeping (fault), their SQL functions (faultsql), and the
// control loop of a cluster with a single writer (singlewriter).
//
// It stands above the other wings. Package simnode imports it, never the reverse. So faultsql and
// singlewriter reach the nodes through small interfaces that simnode implements. Package adminsql
// answers a call such as "select simnode.kill(2)".
package control
