package hook

import (
	"cmp"
	"errors"
	"net"
	"reflect"
	"slices"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// With pgx, these changes of Before would lead the login to another server than the node's, or past the driver's sockets.
var (
	errOtherAddress = errors.New("it can't change the address (name it in the data source name, or call SetNodes)")
	errOtherDialer  = errors.New("it can't change DialFunc (set Config.DialFunc, or in package pgxpool ConnConfig.DialFunc)")
	errOtherLookup  = errors.New("it can't change LookupFunc (set Config.Resolver, or in package pgxpool ConnConfig.LookupFunc)")
)

// ignoredExecMode is the warning for another exec mode. That mode stays, for the application's own calls on the
// *pgx.Conn, but the driver's statements don't use it.
const ignoredExecMode = "the driver ignores what BeforeConnect sets for DefaultQueryExecMode and the caches' capacities " +
	"(set default_query_exec_mode in the data source name)"

// change is a copy of a node's configuration that Before may change.
type change struct {
	node, config *pgx.ConnConfig
	// givenFallbacks is config.Fallbacks before the hook ran.
	givenFallbacks []*pgconn.FallbackConfig
	// givenParams is config.RuntimeParams before the hook ran. A configuration that is parsed again has another map.
	givenParams map[string]string
}

func newChange(node *pgx.ConnConfig) change {
	config := node.Copy()
	return change{node: node, config: config, givenFallbacks: slices.Clone(config.Fallbacks), givenParams: config.RuntimeParams}
}

// keepNode returns an error if the hook has led the login away from the node. Otherwise it restores the driver's
// dialer, lookup and timeout, which a configuration that is parsed again lacks.
func (c change) keepNode() error {
	config, node := c.config, c.node
	parsedAgain := addressOf(config.RuntimeParams) != addressOf(c.givenParams)
	switch {
	case c.movesLogin(attemptsOf(node)[0], attemptsOf(config)):
		return errOtherAddress
	case isOtherFunc(config.DialFunc, node.DialFunc, new(net.Dialer).DialContext, parsedAgain):
		return errOtherDialer
	case isOtherFunc(config.LookupFunc, node.LookupFunc, net.DefaultResolver.LookupHost, parsedAgain):
		return errOtherLookup
	}
	c.keepAddress()
	config.DialFunc, config.LookupFunc = node.DialFunc, node.LookupFunc
	config.ConnectTimeout = cmp.Or(config.ConnectTimeout, node.ConnectTimeout)
	return nil
}

// isOtherFunc reports whether f has other code than the node's function. A hook that has parsed a data source name
// again gets pgx's default, which has the same code as the method of any net.Dialer or net.Resolver.
func isOtherFunc[F any](f, ofNode, ofPgx F, parsedAgain bool) bool {
	mayBeDefault := parsedAgain && addressOf(f) == addressOf(ofPgx)
	return addressOf(f) != addressOf(ofNode) && !mayBeDefault
}

// addressOf returns the address of a map, or of a function's code.
func addressOf(v any) uintptr { return reflect.ValueOf(v).Pointer() }

// attempt is one way in which pgx tries to log in: an address, with or without TLS.
type attempt = pgconn.FallbackConfig

// attemptsOf returns the attempts of a configuration in their order. There is at least one.
func attemptsOf(config *pgx.ConnConfig) []*attempt {
	first := &attempt{Host: config.Host, Port: config.Port, TLSConfig: config.TLSConfig}
	return slices.DeleteFunc(append([]*attempt{first}, config.Fallbacks...), func(a *attempt) bool { return a == nil })
}

func sameAddress(a, b *attempt) bool { return a.Host == b.Host && a.Port == b.Port }

// keepAddress leaves the attempts that the hook has given the node's address, each with its TLS
// configuration. A hook may have parsed a list of all hosts, or shuffled it. It must not have moved the login.
func (c change) keepAddress() {
	before := attemptsOf(c.node)
	var own, others []*attempt // the application may have given the node fallbacks to other hosts
	for _, a := range attemptsOf(c.config) {
		switch {
		case sameAddress(a, before[0]):
			own = append(own, a)
		case slices.ContainsFunc(before, func(b *attempt) bool { return sameAddress(a, b) }):
			others = append(others, a)
		}
	}
	c.config.Host, c.config.Port, c.config.TLSConfig = own[0].Host, own[0].Port, own[0].TLSConfig
	c.config.Fallbacks = slices.Concat(own[1:], others)
}

// movesLogin reports whether the hook has replaced the node's address, as opposed to listing it among others.
// With sslmode=prefer, a hook that only sets Host leaves the node's attempt without TLS among the fallbacks.
// That attempt must not become the only one.
func (c change) movesLogin(address *attempt, attempts []*attempt) bool {
	first := attempts[0]
	own := slices.DeleteFunc(slices.Clone(attempts), func(a *attempt) bool { return !sameAddress(a, address) })
	switch network, _ := pgconn.NetworkAddress(address.Host, address.Port); {
	case sameAddress(first, address):
		return false
	case len(own) == 0, slices.Equal(c.config.Fallbacks, c.givenFallbacks):
		return true
	case network == "unix": // pgx gives a socket no TLS, whatever sslmode says
		return false
	default:
		return first.TLSConfig != nil && !slices.ContainsFunc(own, func(a *attempt) bool { return a.TLSConfig != nil })
	}
}

var errNotParsed = errors.New("it has replaced the configuration with one that doesn't come from pgx.ParseConfig")
