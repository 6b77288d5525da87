package dsn

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// entry is one data source name, completed from the environment and a service file.
type entry struct {
	pairs []pair
	// all is pgx's reading of the pairs, for all hosts.
	all *pgx.ConnConfig
	// addresses are the values of hostaddr, one for each host, or none.
	addresses []string
	tls       tlsVersions
	tcp       tcpOptions
	// passfile is nil if a password is given.
	passfile *passfile
	// service is nil unless a service gives the user or the password.
	service *serviceLogin
}

// complete adds the environment and a service file to the pairs. pgx does most of it;
// complete adds what libpq reads and pgx doesn't.
func complete(pairs []pair) (*entry, error) {
	written, service, err := takeService(pairs)
	if err != nil {
		return nil, err
	}
	if _, overridden := last(written, "host"); overridden { // and so is a port in it
		service.pairs = slices.DeleteFunc(service.pairs, func(p pair) bool { return p.key == "host" })
	}
	e, fallback := &entry{}, ""
	environment := trimmedEnvironment(slices.Concat(service.pairs, written))
	for _, layer := range [][]pair{environment, service.pairs, written} { // what the name says counts more
		layer, name, err := translateAll(layer)
		if err == nil {
			layer, err = splitPorts(layer)
		}
		if err != nil {
			return nil, err
		}
		e.pairs, fallback = append(e.pairs, layer...), cmp.Or(name, fallback)
	}
	e.all, err = parse(e.pairs)
	if err != nil {
		return nil, err
	}
	added := len(e.pairs)
	if err := e.splitMerged(); err != nil {
		return nil, err
	}
	e.fromEnvironment(fallback)
	if err := e.takeAddresses(); err != nil {
		return nil, err
	}
	e.tls, err = takeTLSVersions(e.all.RuntimeParams)
	if err != nil {
		return nil, err
	}
	e.tcp, err = readTCPOptions(e.all.RuntimeParams)
	if err != nil {
		return nil, err
	}
	e.service = service.login(written, e.all)
	if e.all.Password == "" {
		e.passfile = readPassfile(e.pairs)
	}
	if err := checkNegotiation(e.all); err != nil {
		return nil, err
	}
	if len(e.pairs) != added {
		e.all, err = parse(e.pairs)
		if err != nil {
			return nil, err
		}
	}
	dropLibpqKeys(e.all)
	return e, nil
}

// checkNegotiation refuses what libpq refuses and pgx ignores.
func checkNegotiation(config *pgx.ConnConfig) error {
	switch how := config.SSLNegotiation; {
	case how != "" && how != "postgres" && how != "direct":
		return errors.New("dsn: sslnegotiation must be postgres or direct")
	case how == "direct" && config.TLSConfig == nil && !strings.HasPrefix(config.Host, "/"):
		return errors.New("dsn: sslnegotiation=direct needs sslmode=require, verify-ca or verify-full")
	}
	return nil
}

// fallbackName is libpq's key for an application name that counts only if there is no
// other.
const fallbackName = "fallback_application_name"

// translateAll translates the keys of other tools, and returns the value of fallbackName
// apart.
func translateAll(pairs []pair) (out []pair, fallback string, err error) {
	for _, p := range pairs {
		if p.key == fallbackName {
			fallback = p.value
			continue
		}
		doubtful := p.doubtful
		if p, err = translate(p); err != nil {
			return nil, "", err
		}
		if p.key != "" {
			p.doubtful = doubtful
			out = append(out, p)
		}
	}
	return out, fallback, nil
}

// splitPorts splits host:port in the value of host: libpq has two lists, but several
// tools write one.
func splitPorts(pairs []pair) ([]pair, error) {
	value, _ := last(pairs, "host")
	hosts := strings.Split(value, ",")
	ports := make([]string, len(hosts))
	found := false
	for i, h := range hosts {
		name, port, colon := strings.Cut(h, ":")
		if inner, isAddress := strings.CutPrefix(h, "["); isAddress {
			name, port, colon = strings.Cut(inner, "]")
			port, _ = strings.CutPrefix(port, ":")
		}
		if colon && name != "" && !strings.HasPrefix(h, "/") && strings.Trim(port, "0123456789") == "" {
			hosts[i], ports[i] = name, port
			found = found || port != ""
		}
	}
	if !found {
		if strings.Contains(value, "[") {
			return append(pairs, pair{key: "host", value: strings.Join(hosts, ",")}), nil
		}
		return pairs, nil
	}
	list := strings.Join(ports, ",")
	if other, given := last(pairs, "port"); given && other != list && strings.Trim(other, ",") != "" {
		return nil, errors.New("dsn: host holds a port and port another one: write one of them")
	}
	return append(pairs, pair{key: "host", value: strings.Join(hosts, ",")}, pair{key: "port", value: list}), nil
}

// splitMerged does what splitPorts does with the hosts of the environment, which pgx has
// merged.
func (e *entry) splitMerged() error {
	hosts := slices.Compact(hostnames(e.all))
	value := strings.Join(hosts, ",")
	if _, written := last(e.pairs, "host"); written || !strings.Contains(value, ":") || strings.HasPrefix(value, "/") {
		return nil
	}
	more, err := splitPorts([]pair{{key: "host", value: value}})
	if _, written := last(e.pairs, "port"); written && len(more) == 3 {
		more = more[:2] // the name counts more
	}
	e.pairs = append(e.pairs, more[1:]...)
	return err
}

// fromEnvironment adds parameters that libpq takes from the environment and pgx
// doesn't, unless they are set elsewhere.
func (e *entry) fromEnvironment(applicationName string) {
	for _, p := range []pair{
		{key: "client_encoding", value: utf8Encoding(os.Getenv("PGCLIENTENCODING"))},
		{key: "datestyle", value: os.Getenv("PGDATESTYLE")},
		{key: "geqo", value: os.Getenv("PGGEQO")},
		{key: "application_name", value: applicationName},
	} {
		if _, given := e.all.RuntimeParams[p.key]; p.value != "" && !given {
			e.pairs = append(e.pairs, p)
		}
	}
	if name := os.Getenv("PGKRBSRVNAME"); name != "" && e.all.KerberosSrvName == "" {
		e.pairs = append(e.pairs, pair{key: "krbsrvname", value: name})
	}
}

// takeAddresses reads hostaddr or else PGHOSTADDR: the addresses to connect to. The
// hosts are then only the names that certificates must have.
func (e *entry) takeAddresses() error {
	value, given := e.all.RuntimeParams["hostaddr"]
	if !given {
		value = trimList(os.Getenv("PGHOSTADDR"))
	}
	if value == "" {
		return nil
	}
	for address := range strings.SplitSeq(value, ",") {
		if _, err := netip.ParseAddr(address); err != nil {
			return errors.New("dsn: hostaddr, or PGHOSTADDR, must be an IP address for each host, separated by commas")
		}
		e.addresses = append(e.addresses, address)
	}
	if strings.HasPrefix(e.all.Host, "/") { // the default: no host is given
		e.pairs = append(e.pairs, pair{key: "host", value: value})
	}
	return nil
}

// hosts returns the elements of the list of hosts. A host that is repeated counts once.
func (e *entry) hosts() ([]host, error) {
	all := e.all
	if e.addresses != nil {
		// Then every element counts. Without TLS pgx makes one attempt for each.
		var err error
		if all, err = parse(append(slices.Clip(e.pairs),
			pair{key: "sslmode", value: "disable"}, pair{key: "sslrootcert"}, pair{key: "sslnegotiation"})); err != nil {
			return nil, err
		}
	}
	list := []host{{name: all.Host, port: all.Port}}
	for _, f := range all.Fallbacks {
		if h := (host{name: f.Host, port: f.Port}); e.addresses != nil || h != list[len(list)-1] {
			list = append(list, h)
		}
	}
	if e.addresses != nil && len(e.addresses) != len(list) {
		return nil, fmt.Errorf("dsn: hostaddr, or PGHOSTADDR, holds %d addresses for %d hosts: there must be one for each", len(e.addresses), len(list))
	}
	for i, address := range e.addresses {
		list[i].address = address
	}
	return list, nil
}

// host is one element of the list of hosts.
type host struct {
	name string
	port uint16
	// address is where to connect to, if that isn't the name.
	address string
}

// node returns the node of one host.
func (e *entry) node(h host) (Node, error) {
	config, err := parse(append(slices.Clip(e.pairs),
		pair{key: "host", value: h.name}, pair{key: "port", value: strconv.Itoa(int(h.port))}))
	if err != nil {
		return Node{}, err
	}
	credentials := e.takeCredentials(config, h)
	if h.address != "" {
		config.Host = h.address
		for _, f := range config.Fallbacks {
			f.Host = h.address
		}
	}
	e.tls.apply(config)
	e.tcp.apply(config)
	dropLibpqKeys(config)
	for name := range ownNames() {
		delete(config.RuntimeParams, name)
	}
	config.ValidateConnect = nil // would ask on each new connection what the prober knows
	n := Node{Name: address(config.Host, config.Port), Conn: config, credentials: credentials, roots: watchRootCerts(config, e.pairs)}
	n.parsedHost = h.name
	n.endpoint = endpoint{config.Host, config.Port}
	n.record = newNameRecord(config, e.pairs)
	n.captured = capturedConfig{
		tcp: e.tcp, certFile: setting(e.pairs, "sslcert", "PGSSLCERT"), keyFile: setting(e.pairs, "sslkey", "PGSSLKEY"),
		passfile: credentials.passfile.name(),
	}
	if e.service != nil {
		n.captured.serviceFile = e.service.file.name()
	}
	if n.roots != nil {
		n.captured.rootFile = n.roots.file.name()
	}
	n.allowOpaque()
	return n, nil
}

// takeCredentials gives config the host's password from the password file, unless a password is
// given. It returns the sources of the user and the password.
func (e *entry) takeCredentials(config *pgx.ConnConfig, h host) *credentialFiles {
	hosts := []string{h.name, "*"}
	if network, _ := pgconn.NetworkAddress(h.name, h.port); network == "unix" {
		hosts = append(hosts, "localhost")
	}
	c := &credentialFiles{parsed: accountOf(config, hosts), service: e.service}
	if e.passfile != nil {
		config.Password, _ = c.parsed.findPassword(e.passfile.text)
		c.passfile = newRenewableFile(e.passfile.path, e.passfile.text)
	}
	c.password = config.Password
	return c
}

// dropLibpqKeys removes parameters that pgx doesn't know and would send to the server.
func dropLibpqKeys(config *pgx.ConnConfig) {
	for _, key := range append(tcpKeys(), "hostaddr", minTLS, maxTLS) {
		delete(config.RuntimeParams, key)
	}
}
