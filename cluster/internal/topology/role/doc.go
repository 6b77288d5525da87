// Package role decides which nodes of a cluster take writes, from what each of
// them last said of itself.
//
// It owns the roles, the claims and the judgement of them; it asks no server, keeps no
// state and reads no clock. Package cluster asks the servers and acts on the answers.
// Open assign.go first.
package role
