package sqlstate

// ShowsDamage reports whether code points to a fault in the server's own files or system, which another
// server doesn't share. XX000 doesn't, because extensions raise it for bad input on every server.
func ShowsDamage(code string) bool {
	const classSystemError, dataCorrupted, indexCorrupted = "58", "XX001", "XX002"
	return ClassOf(code) == classSystemError || code == dataCorrupted || code == indexCorrupted
}
