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
// # Design
//
// Three rules shape the design:
//
//   - A false alarm is worse than a miss. Run repeats a suspicious run, and reports it only if the anomaly shows
//     each time.
//   - Behaviour decides, and names only suggest. If only a name such as attempts suggests that a difference is
//     harmless, there is no verdict, and the error has the name to ignore. The exceptions are process IDs, refunds
//     that carry the stub's ID, and logs.
//   - A guess is shown. Each accepted difference is listed as probably harmless, and a note names each column that
//     isn't compared. A search whose notes name something skipped isn't complete.
//
// A finding is shrunk to the fewest faults and switches, and names the most ordinary fault that shows it. Where
// PostgreSQL wouldn't raise 40001, Run tries a lost connection or a statement timeout in its place. If only the
// conflict shows the bug, the finding says that it needs a multi-writer cluster. Without [Config.EachRequest], a
// budget in runs gives the same verdict and token for any number of jobs.
//
// With [Config.EachRequest] the experiments run in passes of growing depth, so that each route gets a part
// of any budget. The default budget counts experiments and their planned runs, so neither timing nor [Config.Jobs]
// changes what is tried. It races at most 100 requests with a fresh value, and 100 more at a limit or with the key
// of a log. In an API with more than six different requests, it gives a request that needs a restart for each run
// only a few faults. A small budget may try no pair. The report's last line then says so, with a generous estimate
// of the runs that would reach all pairs.
//
// There is no verdict if the setup or the clean run fails, clean runs differ, no fault was tried, a difference
// can't be judged, or the context ends. With [Config.EachRequest] and no finding, there is also none if no request
// that writes could be explored, if the baseline has explored more, or if the client fails and most routes were
// only refused. If those refusals are intended, that run's report serves as the baseline.
//
// Each internal package describes its part of the design, and its rarer limits. Begin with search,
// oracle and runner.
//
// [manual]: https://github.com/anywriter/anywriter/blob/main/docs/reference/explore.md
package explore
