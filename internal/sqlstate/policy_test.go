package sqlstate

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

// dsqlLike has everything that a dialect can have.
var dsqlLike = &Dialect{
	Conflicts: []string{"OC000", "OC001"}, FaultsInDoubt: true,
	Credentials: []string{"08006"}, ReadOnlyRoutines: []string{"refuse_writes"}, Unavailable: []string{"server unavailable"},
	NotOnline: []string{"not online"}, BeginRoutine: "begin",
	Rejected: []string{"rejected"}, Interrupted: []string{"interrupted"}, Undecided: []string{"undecided"},
}

func TestClassify(t *testing.T) {
	const plan = "cached plan must not change result type"
	connect := func(code string) Facts { return Facts{Code: code, Severity: "FATAL", Phase: PhaseConnect} }
	fail := func(code string) Facts { return Facts{Code: code, Severity: "ERROR", Phase: PhaseStatement} }
	fatal := func(code string) Facts { return Facts{Code: code, Severity: "FATAL", Phase: PhaseStatement} }
	tx := func(f Facts) Facts { f.InTx = true; return f }
	first := func(f Facts) Facts { f.InTx, f.FirstInTx = true, true; return f }
	with := func(f Facts, message string) Facts { f.Message = message; return f }
	by := func(routine string, f Facts) Facts { f.Routine = routine; return f }
	own := func(f Facts) Facts { f.OwnCancel = true; return f }
	commit := func(f Facts) Facts { f.Phase, f.InTx = PhaseCommit, true; return f }
	spoken := func(f Facts) Facts { f.Dialect = dsqlLike; return f }

	lost := Verdict{Kind: Connection, Node: NodeSuspect, Retry: RetryOtherNode}
	unreached := Verdict{Kind: Connection, Effect: NothingSent, Node: NodeSuspect, Retry: RetryOtherNode}
	away := Verdict{Kind: NotReady, Effect: NothingSent, Node: NodeNotReady, Retry: RetryOtherNode}
	conflict := Verdict{Kind: Conflict, Effect: Undone, Retry: RetryAnyNode}
	doubt := Verdict{Kind: InDoubt, Effect: Doubtful}
	offline := Verdict{Kind: Reconfiguring, Effect: Undone, Retry: RetryOtherNode}
	going := Verdict{Kind: Draining, Node: NodeGoing, Retry: RetryOtherNode}
	idled := Verdict{Kind: SessionEnded, Effect: Undone, Retry: RetryFreshSession}
	ended := Verdict{Kind: SessionEnded, Retry: RetryFreshSession}
	replan := Verdict{Kind: StalePlan, Effect: Undone, Retry: RetrySameSession, DropStatement: true}
	maybe := Verdict{Kind: ServerFault, Effect: Doubtful}
	stale := Verdict{Kind: StalePlan, Effect: Undone, DropStatement: true}
	resource := Verdict{Kind: Resource, Effect: Undone}
	fault := Verdict{Kind: ServerFault, Effect: Undone}
	fatalFault := Verdict{Kind: ServerFault, Node: NodeSuspect, Retry: RetryOtherNode}
	readOnly := Verdict{Kind: NotWritable, Effect: Undone, Node: NodeReadOnly, Retry: RetryOtherNode}
	auth := Verdict{Kind: Auth, Effect: NothingSent, Retry: RetryFreshCredential}
	foreign := Verdict{Kind: Foreign, Effect: Doubtful}
	users := Verdict{Kind: Unclassified, Effect: Undone}

	for name, c := range map[string]struct {
		facts Facts
		want  Verdict
	}{
		"40001":                            {fail("40001"), conflict},
		"40001 in a transaction":           {tx(fail("40001")), conflict},
		"40001 at COMMIT":                  {commit(fail("40001")), conflict},
		"40P01":                            {fail("40P01"), conflict},
		"OC000":                            {spoken(fail("OC000")), conflict},
		"DSQL in the message":              {spoken(with(fail("XX000"), "change conflicts with another transaction (OC000)")), conflict},
		"DSQL schema in the message":       {spoken(with(fail("XX000"), "schema has been updated (OC001)")), conflict},
		"another dialect's code":           {with(fail("XX000"), "schema has been updated (OC001)"), fault},
		"58030 that may hide a commit":     {spoken(fail("58030")), maybe},
		"XX000 that answers COMMIT":        {spoken(commit(fail("XX000"))), maybe},
		"XX000 inside a transaction":       {spoken(tx(fail("XX000"))), fault},
		"40001 that ends the session":      {fatal("40001"), Verdict{Kind: Fatal, Retry: RetryFreshSession}},
		"40003":                            {fail("40003"), doubt},
		"08007":                            {fatal("08007"), doubt},
		"08007 at COMMIT":                  {commit(fatal("08007")), doubt},
		"57P01":                            {fatal("57P01"), going},
		"57P01 at COMMIT":                  {commit(fatal("57P01")), going},
		"57P02":                            {fatal("57P02"), going},
		"57P01 at connect":                 {connect("57P01"), away},
		"57P03 at connect":                 {connect("57P03"), away},
		"08001 at connect":                 {connect("08001"), away},
		"08004 at connect":                 {connect("08004"), away},
		"57P03 in a session":               {fail("57P03"), Verdict{Kind: NotReady, Effect: Undone, Node: NodeNotReady, Retry: RetryOtherNode}},
		"57P03 ends a session":             {fatal("57P03"), Verdict{Kind: NotReady, Node: NodeNotReady, Retry: RetryOtherNode}},
		"08006":                            {fatal("08006"), lost},
		"08000 without severity":           {Facts{Code: "08000", Phase: PhaseStatement}, lost},
		"XXUUU":                            {fail("XXUUU"), fault},
		"XXUUU at COMMIT":                  {commit(fail("XXUUU")), maybe},
		"XX000 at COMMIT":                  {commit(fail("XX000")), maybe},
		"an unknown code at COMMIT":        {commit(fail("ZZ999")), Verdict{Effect: Doubtful}},
		"23505 at COMMIT":                  {commit(fail("23505")), users},
		"57014 at COMMIT":                  {commit(fail("57014")), users},
		"57014 at a COMMIT in parts":       {commit(Facts{Code: "57014", InParts: true}), Verdict{Kind: Resource, Effect: Doubtful}},
		"57014 before a COMMIT in parts":   {tx(Facts{Code: "57014", InParts: true}), users},
		"XX000 of a write in parts":        {Facts{Code: "XX000", InParts: true}, maybe},
		"XX000 of an autocommit write":     {Facts{Code: "XX000", MayCommit: true}, maybe},
		"XX000 of a dropped type":          {with(Facts{Code: "XX000", MayCommit: true}, "cache lookup failed for type 1"), fault},
		"XXUUU FATAL":                      {fatal("XXUUU"), fatalFault},
		"XXA00 at COMMIT":                  {commit(fail("XXA00")), Verdict{Kind: SchemaChange, Effect: Done}},
		"XXA00 in autocommit":              {fail("XXA00"), Verdict{Kind: SchemaChange, Effect: Done}},
		"EOF":                              {Facts{Phase: PhaseStatement}, lost},
		"EOF at COMMIT":                    {Facts{Phase: PhaseCommit, InTx: true}, lost},
		"EOF at connect":                   {Facts{Phase: PhaseConnect}, unreached},
		"08006 at connect":                 {connect("08006"), unreached},
		"08006 of a refused token":         {spoken(connect("08006")), auth},
		"08006 ends a session of DSQL":     {spoken(fatal("08006")), lost},
		"EOF at connect to DSQL":           {spoken(Facts{Phase: PhaseConnect}), unreached},
		"XX000 at connect":                 {connect("XX000"), unreached},
		"08006 of a function":              {Facts{Code: "08006", Severity: "ERROR", Raised: true, Open: true, Block: true, InTx: true}, users},
		"08006 in a block as text":         {Facts{Code: "08006", Severity: "ERROR", Raised: true, Open: true, Block: true}, users},
		"08006 in autocommit":              {Facts{Code: "08006", Severity: "ERROR", Raised: true, Open: true}, foreign},
		"08006 at COMMIT":                  {commit(Facts{Code: "08006", Severity: "ERROR", Raised: true, Open: true}), foreign},
		"08006 at a COMMIT as text":        {tx(Facts{Code: "08006", Severity: "ERROR", Raised: true, Open: true}), foreign},
		"08006 of a pooler in a block":     {Facts{Code: "08006", Severity: "ERROR", Open: true, Block: true, InTx: true}, lost},
		"08006 before the end":             {Facts{Code: "08006", Severity: "ERROR", Raised: true}, lost},
		"08006, a pooler's":                {Facts{Code: "08006", Severity: "ERROR", Open: true}, lost},
		"08006 where faults hide":          {spoken(Facts{Code: "08006", Severity: "ERROR", Raised: true, Open: true}), lost},
		"08006, fatal":                     {Facts{Code: "08006", Severity: "FATAL", Raised: true, Open: true}, lost},
		"40003 of a function":              {Facts{Code: "40003", Severity: "ERROR", Raised: true, Open: true}, doubt},
		"08P01, the user's":                {Facts{Code: "08P01", Severity: "ERROR", Open: true}, users},
		"08P01, an old pooler's":           {fail("08P01"), lost},
		"08P01, a pooler's":                {fatal("08P01"), lost},
		"PgBouncer's idle transaction":     {tx(with(fatal("08P01"), "idle transaction timeout")), Verdict{Kind: SessionEnded}},
		"PgBouncer's long transaction":     {tx(with(fatal("08P01"), "transaction timeout")), Verdict{Kind: SessionEnded}},
		"PgBouncer's statement mode":       {first(with(fatal("08P01"), "transaction blocks not allowed in statement pooling mode")), Verdict{Kind: SessionEnded}},
		"PgBouncer's query timeout":        {with(fatal("08P01"), "query timeout"), lost},
		"53300 at connect":                 {connect("53300"), Verdict{Kind: NodeFull, Effect: NothingSent, Node: NodeCrowded, Retry: RetryOtherNode}},
		"53400 at connect":                 {connect("53400"), Verdict{Kind: NodeFull, Effect: NothingSent, Node: NodeCrowded, Retry: RetryOtherNode}},
		"53100":                            {fail("53100"), resource},
		"53200":                            {fail("53200"), resource},
		"53400":                            {fail("53400"), resource},
		"57P05":                            {fatal("57P05"), idled},
		"25P03":                            {first(fatal("25P03")), idled},
		"25P03 later in a transaction":     {tx(fatal("25P03")), Verdict{Kind: SessionEnded, Effect: Undone}},
		"57P05 as an ERROR":                {fail("57P05"), ended},
		"25P04":                            {tx(fatal("25P04")), Verdict{Kind: SessionEnded}},
		"25006":                            {fail("25006"), readOnly},
		"25006 at connect":                 {connect("25006"), Verdict{Kind: NotWritable, Effect: NothingSent, Node: NodeReadOnly, Retry: RetryOtherNode}},
		"26000":                            {fail("26000"), replan},
		"26000 first in a transaction":     {first(fail("26000")), replan},
		"26000 later in a transaction":     {tx(fail("26000")), stale},
		"cached plan":                      {with(fail("0A000"), plan), replan},
		"cached plan, first":               {first(with(fail("0A000"), plan)), replan},
		"cached plan, later":               {tx(with(fail("0A000"), plan)), stale},
		"cached plan, in German":           {by("RevalidateCachedQuery", with(fail("0A000"), "gecachter Plan darf den Ergebnistyp nicht ändern")), replan},
		"any other 0A000":                  {by("ExecInitModifyTable", with(fail("0A000"), "cannot do that")), users},
		"a write refused without code":     {spoken(by("refuse_writes", tx(fail("XX000")))), readOnly},
		"the same elsewhere":               {by("refuse_writes", fail("XX000")), fault},
		"25P02":                            {tx(fail("25P02")), Verdict{Kind: AbortedTx, Effect: Undone}},
		"58030":                            {fail("58030"), fault},
		"XX000":                            {fail("XX000"), fault},
		"XX000 FATAL":                      {fatal("XX000"), fatalFault},
		"XX001 PANIC":                      {Facts{Code: "XX001", Severity: "PANIC", Phase: PhaseStatement}, fatalFault},
		"58030 FATAL":                      {fatal("58030"), fatalFault},
		"57014, ours":                      {own(fail("57014")), Verdict{Kind: Canceled, Effect: Undone}},
		"57014, statement_timeout":         {fail("57014"), users},
		"28P01 at connect":                 {connect("28P01"), auth},
		"28000 at connect":                 {connect("28000"), auth},
		"28000 that ends a session":        {fatal("28000"), Verdict{Kind: Auth, Retry: RetryFreshCredential}},
		"3D000 at connect":                 {connect("3D000"), Verdict{Kind: Unclassified, Effect: NothingSent}},
		"23505":                            {fail("23505"), users},
		"42601":                            {fail("42601"), users},
		"another FATAL":                    {fatal("57P04"), Verdict{Kind: Fatal, Retry: RetryFreshSession}},
		"a node that isn't online":         {spoken(with(fail("XX000"), "not online: recovery")), offline},
		"it ends the session":              {spoken(by("begin", with(fatal("XX000"), "not online"))), offline},
		"it refuses a commit":              {spoken(commit(with(fail("XX000"), "not online"))), offline},
		"it refuses a chained transaction": {spoken(commit(by("begin", with(fail("XX000"), "not online")))), doubt},
		"a value that quotes its message":  {spoken(with(fail("22P02"), `invalid input: "not online"`)), users},
		"a rejection with any code":        {spoken(commit(with(fail("23505"), "rejected at node 2"))), conflict},
		"a commit that a failure ended":    {spoken(commit(with(fail("08006"), "interrupted"))), Verdict{Kind: Reconfiguring, Effect: Undone, Retry: RetryAnyNode}},
		"a commit that is decided later":   {spoken(commit(with(fail("XX000"), "undecided"))), doubt},
		"a conflict after 08007":           {Facts{Code: "40001", Phase: PhaseCommit, WarnedInDoubt: true}, doubt},
		"no phase is a statement":          {Facts{Code: "40001", Severity: "ERROR"}, conflict},
		"an empty severity is an ERROR":    {Facts{Code: "23505"}, users},
		"a short code":                     {fail("08"), lost},
	} {
		t.Run(name, func(t *testing.T) { assert.Equal(t, c.want, Classify(c.facts)) })
	}
}

// TestEveryRowIsReached holds that no row of the table is hidden by an earlier
// one.
func TestEveryRowIsReached(t *testing.T) {
	reached := make([]bool, len(policy))
	codes := []string{
		"", "08", "08000", "08001", "08004", "08007", "08P01", "0A000", "23505", "25006", "25P02", "25P03", "25P04", "26000", "28000",
		"40001", "40003", "40P01", "53100", "53300", "57014", "57P01", "57P03", "57P05", "58030", "OC000", "XX000", "XXA00",
		"08006", "ZZ999",
	}
	for _, code := range codes {
		for _, severity := range []string{"ERROR", "FATAL"} {
			for _, phase := range []Phase{PhaseConnect, PhaseStatement, PhaseCommit} {
				for _, message := range []string{"", "cached plan x", "x (OC000)", "server unavailable", "not online", "not online yet", "rejected", "interrupted", "undecided", "transaction timeout"} {
					for bits := range 128 {
						f := Facts{
							Code: code, Severity: severity, Phase: phase, Message: message,
							InTx: bits&1 != 0, FirstInTx: bits&2 != 0, OwnCancel: bits&4 != 0,
							Open: bits&16 != 0, Raised: bits&32 != 0, Block: bits&64 != 0,
						}
						if bits&8 != 0 {
							f.Dialect, f.Routine = dsqlLike, map[string]string{"": "refuse_writes", "not online yet": "begin"}[message]
						}
						for i, r := range policy {
							if r.matches(f) {
								reached[i] = true
								break
							}
						}
					}
				}
			}
		}
	}
	for i, r := range policy {
		assert.True(t, reached[i], "row %d: %s", i, r.document)
		assert.NotEmpty(t, r.document)
	}
}

func TestNodeFault(t *testing.T) {
	assert.True(t, Verdict{Node: NodeSuspect}.NodeFault())
	assert.True(t, Verdict{Node: NodeNotReady}.NodeFault())
	for _, n := range []NodeEffect{NodeFine, NodeGoing, NodeCrowded, NodeReadOnly} {
		assert.False(t, Verdict{Node: n}.NodeFault(), n)
	}
}

func TestNames(t *testing.T) {
	for _, c := range []struct{ got, want string }{
		{PhaseConnect.String(), "connect"},
		{PhaseStatement.String(), "statement"},
		{PhaseCommit.String(), "commit"},
		{Phase(9).String(), "unknown"},
		{CommitRolledBack.String(), "CommitRolledBack"},
		{Foreign.String(), "Foreign"},
		{Kind(99).String(), "Unclassified"},
		{NothingSent.String(), "NothingSent"},
		{Undone.String(), "Undone"},
		{Doubtful.String(), "Doubtful"},
		{Done.String(), "Done"},
		{SchemaChange.String(), "SchemaChange"},
		{ByFlush.String(), "ByFlush"},
		{NodeGoing.String(), "NodeGoing"},
		{NodeNotReady.String(), "NodeNotReady"},
		{NodeCrowded.String(), "NodeCrowded"},
		{NodeReadOnly.String(), "NodeReadOnly"},
		{NodeSuspect.String(), "NodeSuspect"},
		{NodeFine.String(), "NodeFine"},
		{RetryAnyNode.String(), "RetryAnyNode"},
		{RetryOtherNode.String(), "RetryOtherNode"},
		{RetryFreshSession.String(), "RetryFreshSession"},
		{RetrySameSession.String(), "RetrySameSession"},
		{RetryFreshCredential.String(), "RetryFreshCredential"},
		{RetryNever.String(), "RetryNever"},
	} {
		assert.Equal(t, c.want, c.got)
	}
}

func TestUnavailable(t *testing.T) {
	undone := Verdict{Kind: Unavailable, Effect: Undone, Retry: RetryAnyNode}
	doubtful := Verdict{Kind: Unavailable, Effect: Doubtful, Retry: RetryAnyNode}
	fault := Verdict{Kind: ServerFault, Effect: Undone}
	for name, c := range map[string]struct {
		change func(*Facts)
		want   Verdict
	}{
		"in a transaction": {func(*Facts) {}, undone},
		"at a commit":      {func(f *Facts) { f.Phase = PhaseCommit }, doubtful},
		"in autocommit":    {func(f *Facts) { f.InTx = false }, doubtful},
		"another engine":   {func(f *Facts) { f.Dialect = nil }, fault},
		"another message":  {func(f *Facts) { f.Message = "internal error" }, fault},
		"another code":     {func(f *Facts) { f.Code = "XX001" }, fault},
		"FATAL":            {func(f *Facts) { f.Severity = "FATAL" }, Verdict{Kind: ServerFault, Node: NodeSuspect, Retry: RetryOtherNode}},
	} {
		f := Facts{Code: "XX000", Severity: "ERROR", Message: "server unavailable", Dialect: dsqlLike, Phase: PhaseStatement, InTx: true}
		c.change(&f)
		assert.Equal(t, c.want, Classify(f), name)
	}
}
