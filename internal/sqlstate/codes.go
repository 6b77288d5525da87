package sqlstate

// Codes that the driver looks for outside the policy table. The names are the condition
// names of appendix A of the PostgreSQL manual.
const (
	TransactionResolutionUnknown    = "08007"
	ProtocolViolation               = "08P01"
	FeatureNotSupported             = "0A000"
	SequenceGeneratorLimitExceeded  = "2200H"
	DivisionByZero                  = "22012"
	InvalidParameterValue           = "22023"
	InvalidTextRepresentation       = "22P02"
	InvalidBinaryRepresentation     = "22P03"
	ActiveSQLTransaction            = "25001"
	ReadOnlySQLTransaction          = "25006"
	IdleInTransactionSessionTimeout = "25P03"
	TransactionTimeout              = "25P04"
	InvalidSQLStatementName         = "26000"
	InvalidCatalogName              = "3D000"
	InvalidSchemaName               = "3F000"
	SerializationFailure            = "40001"
	DeadlockDetected                = "40P01"
	InsufficientPrivilege           = "42501"
	SyntaxError                     = "42601"
	UndefinedFunction               = "42883"
	DuplicateObject                 = "42710"
	DuplicateFunction               = "42723"
	DuplicatePreparedStatement      = "42P05"
	DuplicateSchema                 = "42P06"
	DuplicateTable                  = "42P07"
	TooManyConnections              = "53300"
	ConfigurationLimitExceeded      = "53400"
	ProgramLimitExceeded            = "54000"
	ObjectNotInPrerequisiteState    = "55000"
	LockNotAvailable                = "55P03"
	QueryCanceled                   = "57014"
	AdminShutdown                   = "57P01"
	CrashShutdown                   = "57P02"
	CannotConnectNow                = "57P03"
	IdleSessionTimeout              = "57P05"
)

// Class is the first two characters of a code.
type Class string

// Classes that the driver looks for outside the policy table.
const (
	ClassCardinalityViolation             Class = "21"
	ClassDataException                    Class = "22"
	ClassIntegrityConstraintViolation     Class = "23"
	ClassInvalidAuthorization             Class = "28"
	ClassInvalidSchemaName                Class = "3F"
	ClassTransactionRollback              Class = "40"
	ClassSyntaxErrorOrAccessRuleViolation Class = "42"
	ClassOperatorIntervention             Class = "57"
	ClassPLpgSQLError                     Class = "P0"
	ClassInternalError                    Class = "XX"
)

// ClassOf returns the class of a code, or "" if code isn't an SQLSTATE.
func ClassOf(code string) Class {
	if len(code) != 5 {
		return ""
	}
	return Class(code[:2])
}

// IsShutdown reports whether a server that sends code is stopping or starting, or has ended
// the session on an administrator's behalf.
func IsShutdown(code string) bool { return len(code) == 5 && code[:3] == "57P" }
