package sqlerr

import (
	"fmt"
	"strings"
)

// Since returns e, saying that a feature came with a later major version of PostgreSQL than 15, and that
// only a real server has it. The simulator may report that version, so the text doesn't ask for it.
func (e *Error) Since(version int, feature string) *Error {
	e.Missing, e.MissingSince = feature, version
	return e.withVersion(feature, fmt.Sprintf("came with PostgreSQL %d and isn't simulated", version), RealServerAdvice)
}

// RefuseUnsimulated returns the error for a feature that came with a later version, and that the simulator lacks
// in every version. e is what an older server answers, such as a syntax error for AT LOCAL. A simulator that
// reports an older version keeps e. One that reports a version with the feature answers 0A000 instead,
// because the statement is valid there.
func (e *Error) RefuseUnsimulated(reported, version int, feature string) *Error {
	if reported >= version {
		e = Unsupported(feature).At(e.Position)
	}
	return e.Since(version, feature)
}

// AsReportedBy returns the error for a client of a simulator that reports some version. If e is an older server's
// refusal of a feature that this version has, its code becomes 0A000.
func (e *Error) AsReportedBy(version int) *Error {
	if e.MissingSince == 0 || !e.EscapesHandlers(version) {
		return e
	}
	reported := *e
	reported.Code = "0A000"
	return &reported
}

// SimulatedSince is Since for a feature that the simulator has if it reports that version.
func (e *Error) SimulatedSince(version int, feature string) *Error {
	e.MissingSince = version
	return e.withVersion(feature, fmt.Sprintf("needs PostgreSQL %d", version), versionAdvice(version))
}

func versionAdvice(version int) string {
	return fmt.Sprintf("give anywriter the flag --server-version %d, use simtest.ServerVersion(%[1]d), "+
		"or set ServerVersion in simnode.Config", version)
}

// WithoutAdvice returns a text without the advice to use a real server, or a version after 16. A client
// of the DSQL mode can follow neither.
func WithoutAdvice(text string) string {
	for _, advice := range []string{RealServerAdvice, versionAdvice(17), versionAdvice(18)} {
		text = strings.ReplaceAll(text, "; "+advice, "")
	}
	return text
}

// withVersion ends the message with a feature's requirement and the advice, because drivers print
// only the message. The hint has the requirement too.
func (e *Error) withVersion(feature, requirement, advice string) *Error {
	problem := strings.TrimSuffix(e.Message, "; "+RealServerAdvice)
	e.Message = fmt.Sprintf("%s. %s %s; %s", problem, feature, requirement, advice)
	return e.WithHint("%s %s.", feature, requirement)
}
