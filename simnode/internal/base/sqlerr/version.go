package sqlerr

// Since returns e with a hint that a feature came with a later major version of PostgreSQL, and
// that only a real server has it.
func (e *Error) Since(version int, feature string) *Error {
	return e.WithHint("%s needs PostgreSQL %d; %s.", feature, version, RealServerAdvice)
}

// SimulatedSince is Since for a feature that the simulator has if it reports that version.
func (e *Error) SimulatedSince(version int, feature string) *Error {
	return e.WithHint("%s needs PostgreSQL %d; give anywriter the flag --server-version %[2]d, or set ServerVersion in simnode.Config.", feature, version)
}
