// Package query is the stage that makes a plan of a syntax tree: analyze and convert give a
// typed tree, rewrite and plan choose its way. Packages deparse, storedsql and explain turn
// trees back into text.
//
// It imports function and the wings below it.
package query
