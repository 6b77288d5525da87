package sqlstate

// IsLastingRefusal reports whether code proves that a server will refuse a query again: it lacks
// an object, a schema or a feature that the query needs, or denies the role its use.
//
// Only such a code may turn one of the driver's checks off. Any other one, even an internal error
// or an unknown code, may be gone at the next attempt.
func IsLastingRefusal(code string) bool {
	class := ClassOf(code)
	return class == ClassSyntaxErrorOrAccessRuleViolation || class == ClassInvalidSchemaName || code == FeatureNotSupported
}
