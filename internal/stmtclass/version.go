package stmtclass

// Version is a major version of PostgreSQL. It decides which functions are built in: on an older
// server, the same name is the application's. The zero value is 15, and stands for any older or
// unknown version too.
type Version uint8

// The versions are in ascending order. LatestVersion stands for any later version too.
const (
	Version15 Version = iota
	Version16
	Version17
	Version18
	LatestVersion = Version18
)

// VersionOf returns the Version of a major version number, which is 0 if it is unknown.
func VersionOf(major int) Version {
	return Version(min(max(major-15, 0), int(LatestVersion)))
}

// Classify is the function [Classify] for servers of version v or later.
func (v Version) Classify(sql string) Info { return Syntax{}.classify(sql, v) }

// holdsFor reports whether v.Classify would find the same about the text.
func (i *Info) holdsFor(v Version) bool { return !i.versioned || i.version == v }

// jsonSyntax returns the version from which a word before a parenthesis is SQL/JSON's syntax.
// pg_proc doesn't list these functions, and an application can't overload them.
func jsonSyntax(lower []byte) (since Version, ok bool) {
	switch string(lower) {
	case "json_array", "json_arrayagg", "json_objectagg":
		return Version16, true
	case "json", "json_exists", "json_query", "json_scalar", "json_serialize", "json_table", "json_value":
		return Version17, true
	}
	return 0, false
}
