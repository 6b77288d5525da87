package engine

import (
	"regexp"
	"strings"
)

// Detect returns the profile of a server from what it reported at the start of
// a session (parameter returns a ParameterStatus value or "") and from the
// host name that it was reached by. PostgreSQL's profile is a first answer:
// Refine it with what the profile's Identity query says. Aurora DSQL under another
// host name reports itself as PostgreSQL 16, and only queries tell the two apart.
func Detect(parameter func(name string) string, host string) Profile {
	version := parameter("server_version")
	switch {
	case parameter("simnode.storage") == "postgres":
		return simnodeOverPostgres()
	case parameter("simnode.version") != "" && parameter("simnode.cluster_endpoint") != "":
		return simnodeSingleWriter()
	case parameter("simnode.version") != "":
		return simnode()
	case parameter("crdb_version") != "":
		return cockroachdb()
	case strings.Contains(version, "-YB-"):
		return yugabyte()
	case isDSQLHost(host):
		return dsql()
	case version != "":
		return postgres()
	default:
		return Unknown()
	}
}

// Expect returns what can be said of a server before it has answered: the profile
// that its host name shows, or Unknown.
func Expect(host string) Profile {
	if isDSQLHost(host) {
		return dsql()
	}
	return Unknown()
}

// ExpectLogin is like [Expect], but also goes by the parameters of the startup message.
func ExpectLogin(host string, parameters map[string]string) Profile {
	if parameters[dsqlClusterID] != "" || dsqlClusterOption.MatchString(parameters["options"]) {
		return dsql()
	}
	return Expect(host)
}

// dsqlClusterID is the parameter that names the cluster to a VPC endpoint of Aurora DSQL.
const dsqlClusterID = "amzn-cluster-id"

var dsqlClusterOption = regexp.MustCompile(`(^|\s)(-c\s*|--)` + dsqlClusterID + `=`)

// isDSQLHost reports whether a host name is that of an Aurora DSQL endpoint:
// <cluster>.dsql.<region>.on.aws, also behind a private link
// (<cluster>.dsql-<service>.<region>.on.aws), or a VPC endpoint
// (vpce-<id>.dsql-<service>.<region>.vpce.amazonaws.com).
func isDSQLHost(host string) bool {
	host = strings.ToLower(strings.TrimSuffix(host, "."))
	name, found := strings.CutSuffix(host, ".on.aws")
	if !found {
		name, found = strings.CutSuffix(host, ".vpce.amazonaws.com")
	}
	labels := strings.Split(name, ".")
	n := len(labels)
	return found && n >= 3 && (labels[n-2] == "dsql" || strings.HasPrefix(labels[n-2], "dsql-"))
}

// Unprivileged returns the profile for a role that may not run Identity.
func (p Profile) Unprivileged() Profile {
	p.Identity = p.IdentityFallback
	return p
}

// IsUnprivileged reports whether the profile is a result of Unprivileged.
func (p Profile) IsUnprivileged() bool { return p.Identity != "" && p.Identity == p.IdentityFallback }

// Refine returns the profile of a PostgreSQL server on which the given
// extensions are installed, a comma-separated list as Identity
// gives it. Other profiles stay as they are.
func (p Profile) Refine(extensions string) Profile {
	if p.Name != "postgres" {
		return p
	}
	installed := strings.Split(extensions, ",")
	for _, known := range []struct {
		extension string
		profile   Profile
	}{
		{auroraMarker, aurora()},
		{"citus", citus()},
		{"multimaster", multimaster()},
		{"bdr", pgd()},
		{"spock", spock()},
		{"pglogical", pglogical()},
		{"pgactive", pgactive()},
	} {
		for _, name := range installed {
			switch {
			case name != known.extension:
			case p.IsUnprivileged():
				return known.profile.Unprivileged()
			default:
				return known.profile
			}
		}
	}
	return p
}
