package child

import (
	"net/url"
	"regexp"
	"slices"
	"strings"
)

// elsewhere matches the variables that say which server a client connects to, and how. Those that
// set up a session, such as PGTZ and PGOPTIONS, stay.
var elsewhere = regexp.MustCompile(`^(DATABASE_URL|PG(HOST|PORT|SERVICE|SYSCONFDIR|CLUSTER|USER|DATABASE|PASS|SSL|REQUIRE|GSS|KRB|` +
	`CHANNELBINDING|TARGETSESSIONATTRS|LOADBALANCEHOSTS|URL|URI)\w*)=`)

// Environment returns the inherited variables, changed so that a client finds the server of a URL
// with one host: in DATABASE_URL, and in the variables of libpq.
func Environment(inherited []string, server string) []string {
	env := append(slices.DeleteFunc(slices.Clone(inherited), elsewhere.MatchString), "DATABASE_URL="+server)
	u, err := url.Parse(server)
	if err != nil {
		return env
	}
	password, _ := u.User.Password()
	return append(env, "PGHOST="+u.Hostname(), "PGPORT="+u.Port(), "PGUSER="+u.User.Username(),
		"PGDATABASE="+strings.TrimPrefix(u.Path, "/"), "PGPASSWORD="+password, "PGSSLMODE=disable")
}

// SelectsDatabase reports whether Environment sets or removes the variable with that name.
func SelectsDatabase(name string) bool { return elsewhere.MatchString(name + "=") }
