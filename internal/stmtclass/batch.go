package stmtclass

// This file combines the Infos of a batch's statements. batch_test.go lists each field that a merge leaves
// out, with the reason.

// EmptyBatch returns the Info of a batch before its first call of AddToBatch.
func EmptyBatch() Info { return Info{Class: Write, Why: WhySeveral, DML: true} }

// AddToBatch adds the next statement to the Info of a batch as a whole.
func (i *Info) AddToBatch(next *Info) {
	// After the end of a transaction, a procedure or a utility command may commit by itself.
	commitsByItself := i.EndsTx && next.Class == Write && !next.DML

	i.Commands += next.Commands
	i.Calls |= next.Calls
	i.Dirt |= next.Dirt
	i.DML = i.DML && next.DML
	i.Commits = i.Commits || next.Commits || commitsByItself
	i.ControlsTx = i.ControlsTx || next.ControlsTx
	i.EndsTx = i.EndsTx || next.EndsTx
	i.CommitsEarly = i.CommitsEarly || next.CommitsEarly
	i.Releases = i.Releases || next.Releases
	i.Procedural = i.Procedural || next.Procedural
	i.SetsReadOnly = i.SetsReadOnly || next.SetsReadOnly
	i.Serializable = i.Serializable || next.Serializable
	i.Configures = i.Configures || next.Configures
	i.ConfiguresAny = i.ConfiguresAny || next.ConfiguresAny
	i.NeedsPrimary = i.NeedsPrimary || next.NeedsPrimary
	i.Changes = i.Changes || next.Changes
	i.Deletes = i.Deletes || next.Deletes
	i.Schema = i.Schema || next.Schema
	i.Utility = i.Utility || next.Utility
	i.Truncates = i.Truncates || next.Truncates
	i.ServerLocal = i.ServerLocal || next.ServerLocal
	i.LocksOrNotifies = i.LocksOrNotifies || next.LocksOrNotifies
	i.AltersSystem = i.AltersSystem || next.AltersSystem
	i.LocksRows = i.LocksRows || next.LocksRows
	i.SkipsLocked = i.SkipsLocked || next.SkipsLocked
	i.AsksBackendPID = i.AsksBackendPID || next.AsksBackendPID
	i.Copy = i.Copy || next.Copy
	i.CopyIn = i.CopyIn || next.CopyIn
}

// Representing returns the Info of a batch for which i's statement stands: its only one, or one of a batch
// of DML that leaves no session state. all is the result of AddToBatch for that number of statements.
func (i Info) Representing(all *Info, statements int) Info {
	hidesOtherSettings := all.Configures && statements > 1 // the text of one doesn't show what the others set

	i.Calls = all.Calls
	i.Dirt = all.Dirt
	i.SetsReadOnly = all.SetsReadOnly
	i.Serializable = all.Serializable
	i.Configures = all.Configures
	i.ConfiguresAny = all.ConfiguresAny || hidesOtherSettings
	i.NeedsPrimary = all.NeedsPrimary
	i.Changes = all.Changes
	i.Deletes = all.Deletes
	i.ServerLocal = all.ServerLocal
	i.LocksOrNotifies = all.LocksOrNotifies
	i.LocksRows = all.LocksRows
	i.SkipsLocked = all.SkipsLocked
	i.AsksBackendPID = all.AsksBackendPID
	return i
}
