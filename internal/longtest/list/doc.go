// Command list prints the tests that a stage of CI has to run, so that no list of
// tests is kept by hand. Run it in the root of the module:
//
//	go run ./internal/longtest/list long         tests whose work depends on -long
//	go run ./internal/longtest/list skipped      those of them that call longtest.Skip
//	go run ./internal/longtest/list raced        those of them that call longtest.SkipUnlessRace
//	go run ./internal/longtest/list goroutines   tests that start a goroutine themselves,
//	                                             or call longtest.SkipUnlessRace
//
// Each line has a package's directory and a pattern for go test -run.
//
// The command reads the source and follows references by name, without type
// information. It may therefore list a test too many. Open references.go first.
package main
