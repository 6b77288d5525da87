package report

// Version is that of the JSON form of a Report.
const Version = 1

// Report is what an exploration has found.
type Report struct {
	Version int `json:"version"`
	// Finding is nil if nothing was found.
	Finding *Finding `json:"finding"`
	// Findings has each distinct finding of a search that keeps going. Finding is its first element.
	Findings []*Finding `json:"findings,omitempty"`
	// Points counts the failure points that the search knows, and PointsTried those that it has tried.
	Points      int `json:"points"`
	PointsTried int `json:"points_tried"`
	// Runs counts all runs, those that served as references too.
	Runs int `json:"runs"`
	// Faults counts the runs with a fault, and Orders the different orders without one.
	Faults int `json:"faults"`
	Orders int `json:"orders"`
	// End says why the search has ended.
	End End `json:"end"`
	// Notes tell what limits the verdict, such as failure points that no run has reached.
	Notes []string `json:"notes,omitempty"`
}

// End says why a search has ended.
type End string

// The ends of a search.
const (
	Complete    End = "complete"
	OutOfBudget End = "budget"
	Found       End = "finding"
	Replayed    End = "replay"
)

// Kind names an anomaly.
type Kind string

// The anomalies.
const (
	WrittenTwice    Kind = "written twice"
	LostWrite       Kind = "lost write"
	PartialResult   Kind = "partial result"
	StaleRead       Kind = "stale read"
	WrongRows       Kind = "wrong rows"
	WrongResult     Kind = "wrong result"
	WrongAfterError Kind = "wrong rows after an error"
	HalfDone        Kind = "half done"
	LostUpdate      Kind = "lost update"
	Duplicate       Kind = "duplicate"
	WriteSkew       Kind = "write skew"
	NotSerial       Kind = "no serial order"
	Contention      Kind = "failure by concurrency"
	Hang            Kind = "hang"
	OpenTransaction Kind = "open transaction"
	LostLock        Kind = "lost lock"
	Invariant       Kind = "invariant"
	Panic           Kind = "panic"
	Crash           Kind = "crash"
	Outage          Kind = "outage"
)

// Finding is one anomaly with the smallest run that shows it.
type Finding struct {
	Kind Kind `json:"kind"`
	// Title names the anomaly in a line, and Text explains it.
	Title string `json:"title"`
	Text  string `json:"text"`
	// Faults and Switches count what the run needs. A switch interrupts a copy that could go on.
	Faults   int `json:"faults"`
	Switches int `json:"switches"`
	// Steps is the run's statements in their order.
	Steps []Step `json:"steps"`
	// Copies tells how each copy has ended, by its number.
	Copies []Copy `json:"copies"`
	// Reference names the run that Rows and Copy.Expected compare with, such as "the clean run".
	Reference string `json:"reference,omitempty"`
	// Rows is the rows that differ.
	Rows []Row `json:"rows,omitempty"`
	// Mend says what usually mends the anomaly.
	Mend string `json:"mend"`
	// Token is the value for explore.Config.Replay, and Replay a command that uses it.
	Token  string `json:"token"`
	Replay string `json:"replay"`
}

// Step is a statement of a run.
type Step struct {
	// Copy is the number of the copy that has sent it, from 1.
	Copy int      `json:"copy"`
	SQL  string   `json:"sql"`
	Args []string `json:"args,omitempty"`
	// Outcome is its tag or its error, and says if it has waited for a lock.
	Outcome string `json:"outcome,omitempty"`
	// Fault describes the fault that it has met, if any.
	Fault string `json:"fault,omitempty"`
}

// Copy tells how a copy of the program has ended.
type Copy struct {
	Number int `json:"number"`
	// Status is "success", "error", "no end" or "not started".
	Status string `json:"status"`
	Result string `json:"result,omitempty"`
	Error  string `json:"error,omitempty"`
	// Expected is the result in the reference, if that differs.
	Expected *string `json:"expected,omitempty"`
}

// Row is a row that only one of two runs has.
type Row struct {
	Table string `json:"table"`
	// Extra is set if the run has the row, and not set if only the reference has it.
	Extra bool `json:"extra"`
	// Text is its values, such as "id=1 balance=40".
	Text string `json:"text"`
}
