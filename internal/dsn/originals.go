package dsn

import (
	"crypto/tls"
	"reflect"
	"slices"

	"github.com/jackc/pgx/v5"
)

// Originals are the parts of a configuration that ParseTemplate has given to the program. They tell a parsed
// part from an equal one that the program has made. The zero value knows no part, so only values count then.
type Originals struct {
	tlsConfig *tls.Config
	fallbacks []*attempt
	params    map[string]string
}

// OriginalsOf returns the parts of a configuration that the program hasn't changed yet.
func OriginalsOf(conn *pgx.ConnConfig) Originals {
	return Originals{tlsConfig: conn.TLSConfig, fallbacks: slices.Clone(conn.Fallbacks), params: conn.RuntimeParams}
}

// Copy returns a copy of conn, and the parts of the copy that stand for the originals in conn.
func (o Originals) Copy(conn *pgx.ConnConfig) (*pgx.ConnConfig, Originals) {
	clone := conn.Copy()
	o.fallbacks = slices.Clone(o.fallbacks)
	if o.tlsConfig == conn.TLSConfig {
		o.tlsConfig = clone.TLSConfig
	}
	for i, f := range o.fallbacks {
		if at := slices.Index(conn.Fallbacks, f); at >= 0 {
			o.fallbacks[i] = clone.Fallbacks[at]
		}
	}
	if o.hasParamsOf(conn) {
		o.params = clone.RuntimeParams
	}
	return clone, o
}

func (o Originals) hasParamsOf(conn *pgx.ConnConfig) bool {
	return o.params != nil && reflect.ValueOf(o.params).Pointer() == reflect.ValueOf(conn.RuntimeParams).Pointer()
}

// remainIn reports whether conn has one of the parts. A copy that the program has made by pgx has none.
func (o Originals) remainIn(conn *pgx.ConnConfig) bool {
	keepsTLS := o.tlsConfig != nil && o.tlsConfig == conn.TLSConfig
	return keepsTLS || o.hasParamsOf(conn) || slices.ContainsFunc(conn.Fallbacks, o.hasFallback)
}

func (o Originals) hasFallback(f *attempt) bool { return slices.Contains(o.fallbacks, f) }

// changedTLS reports whether the program has assigned conn.TLSConfig or one of its fields.
func (o Originals) changedTLS(conn, parsed *pgx.ConnConfig) bool {
	replaced := o.remainIn(conn) && o.tlsConfig != conn.TLSConfig
	return replaced || !identicalTLS(conn.TLSConfig, parsed.TLSConfig)
}

// parsedFallback returns the index of the first entry of conn.Fallbacks that may be a parsed one, or -1.
func (o Originals) parsedFallback(conn *pgx.ConnConfig) int {
	if len(conn.Fallbacks) > 0 && !o.remainIn(conn) {
		return 0
	}
	return slices.IndexFunc(conn.Fallbacks, o.hasFallback)
}
