package child

import (
	"cmp"
	"net/url"
	"regexp"
	"slices"
	"strings"
)

// databaseVariable matches the variables that say which server a client connects to, and how. Those that
// set up a session, such as PGTZ and PGOPTIONS, stay.
var databaseVariable = regexp.MustCompile(`^(DATABASE_URL|PG(HOST|PORT|SERVICE|SYSCONFDIR|CLUSTER|USER|DATABASE|PASS|SSL|REQUIRE|GSS|KRB|` +
	`CHANNELBINDING|TARGETSESSIONATTRS|LOADBALANCEHOSTS|URL|URI)\w*)=`)

// NodeRootsVariable names a file of certificate authorities that Node trusts besides its own.
const NodeRootsVariable = "NODE_EXTRA_CA_CERTS"

// Environment returns the inherited variables, changed so that a client finds the server of a URL
// with one host: in DATABASE_URL, and in the variables of libpq. If the URL has sslrootcert, Node
// trusts that file too.
func Environment(inherited []string, server string) []string {
	env := append(slices.DeleteFunc(slices.Clone(inherited), databaseVariable.MatchString), "DATABASE_URL="+server)
	u, err := url.Parse(server)
	if err != nil {
		return env
	}
	password, _ := u.User.Password()
	if roots := u.Query().Get("sslrootcert"); roots != "" {
		env = append(env, "PGSSLROOTCERT="+roots, NodeRootsVariable+"="+roots)
	}
	return append(env, "PGHOST="+u.Hostname(), "PGPORT="+u.Port(), "PGUSER="+u.User.Username(),
		"PGDATABASE="+strings.TrimPrefix(u.Path, "/"), "PGPASSWORD="+password, "PGSSLMODE="+cmp.Or(u.Query().Get("sslmode"), "disable"))
}

// SelectsDatabase reports whether Environment sets or removes the variable with that name.
func SelectsDatabase(name string) bool { return databaseVariable.MatchString(name + "=") }

// WithoutLoopbackProxy returns env, changed so that HTTP clients reach the loopback directly if env
// names a proxy. Clients differ in which of no_proxy and NO_PROXY they prefer, so both are set.
func WithoutLoopbackProxy(env []string) []string {
	values := map[string]string{}
	for _, variable := range env {
		name, value, _ := strings.Cut(variable, "=")
		values[name] = value
	}
	if cmp.Or(values["http_proxy"], values["HTTP_PROXY"], values["all_proxy"], values["ALL_PROXY"]) == "" {
		return env
	}
	withLoopback := func(hosts string) string {
		if hosts == "*" { // curl accepts the wildcard only alone
			return hosts
		}
		return strings.TrimPrefix(hosts+",127.0.0.1,localhost,::1", ",")
	}
	lower, upper := values["no_proxy"], values["NO_PROXY"]
	return append(slices.Clip(env), "no_proxy="+withLoopback(cmp.Or(lower, upper)), "NO_PROXY="+withLoopback(cmp.Or(upper, lower)))
}
