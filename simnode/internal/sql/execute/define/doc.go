// Package define carries out the commands that define things: DDL and its kin. They are
// analysed when they run, at the snapshot of their transaction.
//
// It owns these commands, one file for each kind of thing, and Prepare, by which a session
// gets the program of any statement: queries are package dml's. Descriptors are package
// catalog's, storing them is package mvcc's. Package relation has the commands on tables.
//
// Open program.go first.
// depend.go finds what depends on an object, by the mentions that package catalog records.
package define
