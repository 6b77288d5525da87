// Package unchanged holds only tests: programs that were written for pgx, and run on the driver
// with no key and no retry. One is a shop on GORM, the other a job queue with SKIP LOCKED.
//
// TestOnSimulator checks their outcomes in virtual time. With the flag -measure, TestMeasure runs
// them beside pgx on real clusters, as figures.md describes.
// Open load_test.go first.
package unchanged
