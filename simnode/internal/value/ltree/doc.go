// Package ltree has the values of the extension ltree: paths of labels (ltree), patterns of
// paths (lquery) and searches for labels (ltxtquery), with their forms and what matches what.
// Their functions are in package extensions. Errors are *sqlerr.Error. Open path.go first.
package ltree
