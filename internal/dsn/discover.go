package dsn

import (
	"cmp"
	"crypto/tls"
	"net"
	"strings"
	"time"
)

// The values of discover that switch discovery on.
const (
	DiscoverByDNS  = "dns"
	DiscoverBySQL  = "sql"
	DiscoverByFunc = "func"
)

// DiscoverAuto is DiscoverBySQL if a host turns out to be a cluster endpoint, and off otherwise.
const DiscoverAuto = "auto"

// Discovers reports whether the nodes are discovered, whatever the servers turn out to be.
func (s Settings) Discovers() bool {
	return s.Discover != "" && s.Discover != "off" && s.Discover != DiscoverAuto
}

// discoverKeys holds the keys about finding nodes.
func discoverKeys() []Key {
	return []Key{
		nameKey("discover", []string{DiscoverAuto, "off", DiscoverByDNS, DiscoverBySQL, DiscoverByFunc}, DiscoverAuto,
			func(s *Settings) *string { return &s.Discover }),
		// One question in 5 s is a twentieth of the probes of one node. Failures are found
		// by the probes, so only planned changes wait that long.
		durationKey("discover_interval", 5*time.Second, 10*time.Millisecond, 24*time.Hour,
			func(s *Settings) *time.Duration { return &s.DiscoverInterval }),
		{
			Name: "discover_query", Type: "query", Default: "none", Range: "one statement",
			set: func(s *Settings, v string) bool {
				s.DiscoverQuery = v
				if v == "none" {
					s.DiscoverQuery = ""
				}
				return strings.TrimSpace(v) != ""
			},
			valid: func(*Settings) bool { return true },
			flaw:  func(*Settings) string { return "the value of discover_query is empty" },
		},
	}
}

// At returns a node that is reached like n, but at another host and port. Its
// certificate must have serverName. If that is empty it must have the new host, unless n
// asks for another name than that of its own host: such a name stays.
func (n Node) At(host string, port uint16, serverName string) Node {
	former := n.ServerName()
	if serverName == "" && former == n.Conn.Host {
		serverName = host
	}
	rename := func(c *tls.Config) {
		if c == nil || serverName == "" || serverName == former {
			return
		}
		if verifiesFixedName(c) {
			c.InsecureSkipVerify, c.VerifyPeerCertificate = false, nil // verify-full makes the same check
		}
		c.ServerName = serverName
	}
	conn := n.Conn.Copy()
	conn.Host, conn.Port = host, port
	rename(conn.TLSConfig)
	for _, f := range conn.Fallbacks {
		f.Host, f.Port = host, port
		rename(f.TLSConfig)
	}
	n.Name, n.Conn = address(host, port), conn
	n.parsedHost = cmp.Or(n.parsedHost, former)
	n.endpoint = endpoint{host, port}
	return n
}

// ServerName returns the name that the node's TLS connections ask for or verify, if there is one.
func (n Node) ServerName() string {
	switch all := tlsConfigs(n.Conn); {
	case len(all) == 0:
		return ""
	case verifiesFixedName(all[0]):
		return cmp.Or(all[0].ServerName, n.parsedHost, n.Conn.Host)
	default:
		return all[0].ServerName
	}
}

// VerifiesName reports whether the node's certificate must have its ServerName.
func (n Node) VerifiesName() bool {
	c := n.Conn.TLSConfig
	return c != nil && (!c.InsecureSkipVerify || verifiesFixedName(c))
}

// Addresses returns host:port for each TCP host in the connection string of another
// program, and nothing if it can't be read. It uses neither files nor the environment.
func Addresses(name string) []string {
	pairs, err := read(name)
	if err != nil || checkHosts(pairs) != nil {
		return nil
	}
	hosts, _ := last(pairs, "host")
	numeric, _ := last(pairs, "hostaddr")
	portList, _ := last(pairs, "port")
	ports := strings.Split(portList, ",")
	var out []string
	for i, host := range strings.Split(cmp.Or(numeric, hosts), ",") {
		if host != "" && !strings.ContainsAny(host, "/@") {
			out = append(out, net.JoinHostPort(host, cmp.Or(ports[min(i, len(ports)-1)], "5432")))
		}
	}
	return out
}
