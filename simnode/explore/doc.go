// Package explore finds a program's database bugs without assertions. In a Go test, use
// [github.com/anywriter/anywriter/simnode/simtest.Explore]. For a program in any
// language, run "anywriter explore". Both call [Run], which other tools can call too:
//
//	result, err := explore.Run(ctx, explore.Config{
//		Init:     createTables,
//		Programs: []explore.Program{withdraw, withdraw},
//	})
//	if err != nil {
//		log.Fatal(err)
//	}
//	fmt.Println(result)
//
// Run executes each [Program] repeatedly. It injects faults at the program's statements, and reorders
// the statements of concurrent programs. It compares each run with runs in which nothing failed
// and the programs ran one after the other. The result is a [report.Report].
//
// The [manual] says which faults are tried and what counts as a finding.
//
// [manual]: https://github.com/anywriter/anywriter/blob/main/docs/reference/explore.md
package explore
