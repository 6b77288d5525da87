package truth_test

import (
	"slices"

	"github.com/anywriter/anywriter/sqltest/faultproxy"
)

// fixedScenarios are those of the first seeds. No change to the generator takes them out of
// the quick set. All but the fourth have shown a bug.
var fixedScenarios = []scenario{
	{
		// The server reports a cancellation after the command tag, when it has committed.
		setup: directSetup(logDurations, "log_min_messages=log"),
		writes: writesWith(faults{trap: &trap{stage: "commit", action: "late cancel", mark: -1, times: 1}}, "autocommit",
			statement{form: "COPY FROM", method: byCopy, texts: []string{"@"}, arguments: true},
			statement{form: "two INSERTs", method: byExec, texts: []string{"insert into marks values (@); insert into marks values (@)"}}),
	},
	{
		// With the default setting, the write would be a part of a literal.
		setup: directSetup(backslashEscapes),
		writes: writesWith(faults{cut: &lostResponse}, "autocommit", statement{
			form: hiddenCTE, method: byQueryRow,
			texts: []string{`with a as (select 'O\'Brien'), w as (insert into marks values (@) returning mark), b as (select 'D\'Arcy') select mark from w`},
		}),
	},
	{
		// AttemptTimeout expires when the function of Retry has committed.
		setup: directSetup(),
		writes: writesWith(faults{trap: &trap{stage: "read", action: "hang", times: 1}, timeout: longAttemptTimeout}, "Retry of a transaction and a read",
			insertReturning),
	},
	{
		// Few generated writes end as NotSent, or as Committed with an error.
		setup: setup{server: plainServer, addresses: 1, execMode: "cache_statement", fence: "table"},
		writes: slices.Concat(
			writesWith(faults{cut: &cut{
				rule: faultproxy.Rule{Direction: faultproxy.ToServer, Action: faultproxy.Hold}, event: cancelContext, stalls: true,
			}}, "autocommit", insertReturning),
			writesWith(faults{cut: &lostResponse}, "autocommit", insertReturning)),
	},
	{
		// Commits that the text or the session doesn't show. A retry would make each of them twice.
		setup: directSetup(),
		writes: slices.Concat(
			writesWith(faults{cut: &lostResponse}, "autocommit", readOfView),
			writesWith(faults{cut: &lostResponse}, "RunTx", readOfView),
			writesWith(faults{trap: &trap{stage: "read", action: "40001", times: 6}}, "Retry of an earlier raw connection and a read", insertReturning),
			writesWith(faults{trap: &trap{stage: "commit", action: "sleep", times: 1}}, "Retry of autocommit in a goroutine", insertReturning)),
	},
}

var readOfView = statement{form: "view that writes", method: byQueryRow, texts: []string{"select mark from marking_view where n = @"}}

var insertReturning = statement{form: "INSERT RETURNING", method: byQueryRow, texts: []string{"insert into marks values (@) returning mark"}}

// directSetup has the driver's defaults, and no pooler.
func directSetup(settings ...string) setup {
	return setup{server: plainServer, addresses: 1, execMode: "cache_statement", fence: "off", settings: settings}
}

// writesWith returns three writes for each statement, because load may make a fault miss.
func writesWith(f faults, shapeName string, statements ...statement) (writes []write) {
	sh := shapes[slices.IndexFunc(shapes, func(s shape) bool { return s.name == shapeName })]
	for _, s := range slices.Repeat(statements, 3) {
		writes = append(writes, write{shape: sh, statements: []statement{s}, faults: f})
	}
	return writes
}
