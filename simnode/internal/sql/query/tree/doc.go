// Package tree is an analysed statement: every name is looked up, every expression has a
// type and the code of its functions.
//
// It owns the nodes of expressions (expr.go), queries (query.go) and commands (command.go),
// and ways to walk and compare them. It never looks anything up and runs nothing: package
// analyze makes trees, plan chooses how to run their queries, exec does.
package tree
