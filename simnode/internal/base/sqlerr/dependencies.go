package sqlerr

// Dependencies is Conflict for what only SERIALIZABLE forbids.
func Dependencies() *Error {
	e := Conflict()
	e.Message = "could not serialize access due to read/write dependencies among transactions"
	return e
}
