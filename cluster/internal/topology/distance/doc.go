// Package distance decides which nodes are too far away to get work while a nearer one can take it.
//
// Times keeps a node's recent response times, and Reach says from which round trip on that node makes
// other nodes unnecessary. The package has no clock and no connection, and doesn't know which work may
// ignore the distance. Open window.go first.
package distance
