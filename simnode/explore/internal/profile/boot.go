package profile

// Boot says how far the start of a service has come, by the statements that it has sent.
type Boot struct {
	// SchemaChanges counts the statements that change the schema.
	SchemaChanges int
	// LastWrite is the shape of the latest write that the process hadn't sent before, or 0.
	LastWrite uint32
}

// SawBoot notes what the first process has sent until it was ready, if it listened before that.
func (p *Profile) SawBoot(s Boot) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.boot = s
}

// Boot returns what a process must have sent before it is ready.
func (p *Profile) Boot() Boot {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.boot
}
