// Package clock gives the nodes and the storage of one simulated cluster a common time
// that waits for them.
//
// A breakpoint, a machine without CPU time to spare or thousands of clients delay their
// work. By the wall clock their votes would then be late and their leases over, and clients
// would see faults that no test has asked for. So each goroutine of the protocol has a Duty,
// and the clock stops shortly after the oldest work that is not done. A timer then expires
// only where a fault keeps the answer away. Leases stay safe because holder and granter read
// the same clock.
package clock
