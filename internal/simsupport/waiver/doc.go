// Package waiver lets the loader of a schema get past the refusals of the simulator's DSQL mode.
//
// A server reports one error for a statement, and the loader has to list them all. So each refusal
// carries an ID in the error's field Routine. The loader sends the statement again with a comment
// that waives this ID, and gets the next refusal. After the last one the statement runs as on
// PostgreSQL, so that later statements find what it creates.
//
// The package owns the format of IDs and comments, and knows no rule. Open waiver.go.
package waiver
