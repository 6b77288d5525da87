package hook

import (
	"cmp"
	"errors"
	"net"
	"reflect"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// ignoredChange names something that Before can't change, and the place to set it instead.
type ignoredChange string

const (
	ignoredAddress  ignoredChange = "the address (name it in the data source name, or call SetNodes)"
	ignoredDialer   ignoredChange = "DialFunc (set Config.DialFunc, or in package pgxpool ConnConfig.DialFunc)"
	ignoredLookup   ignoredChange = "LookupFunc (set Config.Resolver, or in package pgxpool ConnConfig.LookupFunc)"
	ignoredExecMode ignoredChange = "DefaultQueryExecMode and the caches' capacities (set default_query_exec_mode in the data source name)"
)

// checkServer returns an error if a change would lead pgx to a server that the driver doesn't use. host and port
// are the address that the hook has left. A listed one is harmless: a hook that parses the data source name
// again sets the first host for each node.
func (h Hooks) checkServer(changes []ignoredChange, host string, port uint16) error {
	if h.Listed == nil {
		return nil
	}
	for _, c := range changes {
		if c == ignoredDialer || c == ignoredLookup || c == ignoredAddress && !h.Listed(host, port) {
			return errors.New("it can't change " + string(c))
		}
	}
	return nil
}

// warnOf tells the application of the changes that have no effect.
func (h Hooks) warnOf(changes []ignoredChange) {
	if len(changes) == 0 || h.Warn == nil {
		return
	}
	names := make([]string, len(changes))
	for i, c := range changes {
		names[i] = string(c)
	}
	h.Warn("the driver ignores what BeforeConnect sets for " + strings.Join(names, ", and for "))
}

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

// keepNode undoes the changes that would lead the login to another server than the node's, or past the
// driver's sockets and timeout. It returns those changes that the application should hear of.
//
// The exec mode stays, for the application's own calls on the *pgx.Conn. The driver's statements don't use it.
func (c change) keepNode() (ignored []ignoredChange) {
	config, node := c.config, c.node
	if moved := c.keepAddress(); moved {
		ignored = append(ignored, ignoredAddress)
	}
	parsedAgain := addressOf(config.RuntimeParams) != addressOf(c.givenParams)
	if isOtherFunc(config.DialFunc, node.DialFunc, new(net.Dialer).DialContext, parsedAgain) {
		ignored = append(ignored, ignoredDialer)
	}
	if isOtherFunc(config.LookupFunc, node.LookupFunc, net.DefaultResolver.LookupHost, parsedAgain) {
		ignored = append(ignored, ignoredLookup)
	}
	if config.DefaultQueryExecMode != node.DefaultQueryExecMode {
		ignored = append(ignored, ignoredExecMode)
	}
	config.DialFunc, config.LookupFunc = node.DialFunc, node.LookupFunc
	config.ConnectTimeout = cmp.Or(config.ConnectTimeout, node.ConnectTimeout)
	return ignored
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

func lacksTLS(a *attempt) bool { return a.TLSConfig == nil }

// keepAddress leaves the attempts that the hook has given the node's address, each with its TLS
// configuration. A hook may have parsed a list of all hosts, or shuffled it. If the hook has instead moved the
// login to another address, the attempts for that address go to the node, and keepAddress returns true.
// A node that requires TLS gets only those with TLS, or else keeps its own.
func (c change) keepAddress() (moved bool) {
	before, after := attemptsOf(c.node), attemptsOf(c.config)
	address, first := before[0], after[0]
	moved = c.movesLogin(address, after)
	var own, others []*attempt // the application may have given the node fallbacks to other hosts
	for _, a := range after {
		switch {
		case sameAddress(a, address), moved && sameAddress(a, first):
			own = append(own, &attempt{Host: address.Host, Port: address.Port, TLSConfig: a.TLSConfig})
		case slices.ContainsFunc(before, func(b *attempt) bool { return sameAddress(a, b) }):
			others = append(others, a)
		}
	}
	if moved && !slices.ContainsFunc(before, lacksTLS) { // the hook has waived TLS for another address, such as a tunnel's
		own = slices.DeleteFunc(own, lacksTLS)
	}
	if len(own) == 0 {
		own = []*attempt{address}
	}
	c.config.Host, c.config.Port, c.config.TLSConfig = address.Host, address.Port, own[0].TLSConfig
	c.config.Fallbacks = slices.Concat(own[1:], others)
	return moved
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
