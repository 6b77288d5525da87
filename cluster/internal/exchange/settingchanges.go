package exchange

import "github.com/anywriter/anywriter/internal/stmtclass"

// settingChanges records what the statements of a connection may have done to the settings and the role
// of its session. Behind a pooler that decides how the session is reset. The zero value has no changes.
type settingChanges struct {
	// visible is set if a text or a wrapper has made a setting that outlasts its transaction. A wrapper's
	// settings stay for later checkouts, so only a reset clears it.
	visible bool
	// mayBeHidden is set if the present checkout has run a function of the program, or may have fired a trigger.
	mayBeHidden bool
}

func (c *settingChanges) record(info *stmtclass.Info) {
	mayFireTrigger := info.Changes || info.Copy || info.Truncates
	callsProgram := info.Dirt&stmtclass.DirtUnknownCall != 0
	c.visible = c.visible || info.Dirt&stmtclass.DirtSetting != 0
	c.mayBeHidden = c.mayBeHidden || mayFireTrigger || callsProgram
}
