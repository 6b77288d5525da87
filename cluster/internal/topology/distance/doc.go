// Package distance decides which nodes are too far away to get work while a nearer one can take it.
//
// Times keeps a node's recent response times, and Reach says from which round trip on that node makes
// other nodes unnecessary. The package has no clock and no connection, and doesn't know which work may
// ignore the distance. Open window.go first.
//
// Simpler rules do harm. With nodes that are 8, 20 and 60 ms away:
//
//   - If far nodes form the next group of the ranking, 40 callers spill over at 16 slots, and a call takes
//     14 ms instead of 8.
//   - If far nodes are left out of the ranking, work that only conflicts on the nearest node finds no other.
//   - If probes are compared with probes, the nearest node keeps all work although its statements take 0.5 s.
//   - If the Window applies to the best statements, and those take 13 ms, the second node gets two fifths of
//     the work. A call then takes a quarter longer than with pgx.
package distance
