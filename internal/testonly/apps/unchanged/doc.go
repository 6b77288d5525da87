// Package unchanged holds only tests: programs that were written for pgx, and run on the driver
// with no key and no retry. One is a shop on GORM, the other a job queue with SKIP LOCKED.
//
// TestOnSimulator checks their outcomes in virtual time. With the flag -measure, TestMeasure runs
// them beside pgx on real clusters, and prints the tables of figures.md.
// Open load_test.go first.
package unchanged
