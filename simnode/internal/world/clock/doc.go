// Package clock gives the nodes and the storage of one simulated cluster a common time
// that stands still while their process does.
//
// A breakpoint or a machine without CPU time to spare stops all of them at once. By the
// wall clock their votes would then be late and their leases over, and clients would see
// faults that nobody has asked for. Leases stay safe because holder and granter read the
// same clock.
package clock
