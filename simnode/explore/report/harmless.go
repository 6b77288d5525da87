package report

// Harmless is a difference that a rule has accepted. It is no finding.
type Harmless struct {
	// Token is the value for explore.Config.Replay, and Replay is a command that uses it.
	Token  string `json:"token"`
	Replay string `json:"replay"`
}
