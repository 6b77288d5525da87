package dsn

import (
	"crypto/tls"
	"reflect"
	"slices"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// attempt is one way in which pgx tries to log in: an address, with or without TLS.
type attempt = pgconn.FallbackConfig

// allAttempts returns the attempts of a configuration in their order. There is at least one.
func allAttempts(conn *pgx.ConnConfig) []attempt {
	all := []attempt{{Host: conn.Host, Port: conn.Port, TLSConfig: conn.TLSConfig}}
	for _, f := range conn.Fallbacks {
		all = append(all, *f)
	}
	return all
}

// attemptsAt returns the attempts for one address.
func attemptsAt(conn *pgx.ConnConfig, at endpoint) []attempt {
	return slices.DeleteFunc(allAttempts(conn), func(a attempt) bool { return endpoint{a.Host, a.Port} != at })
}

// endpointsOf returns each address of a configuration once, in the order of the attempts.
func endpointsOf(conn *pgx.ConnConfig) (all []endpoint) {
	for _, a := range allAttempts(conn) {
		if at := (endpoint{a.Host, a.Port}); !slices.Contains(all, at) {
			all = append(all, at)
		}
	}
	return all
}

// setAttempts replaces the attempts of a configuration by at least one.
func setAttempts(conn *pgx.ConnConfig, attempts []attempt) {
	first := attempts[0]
	conn.Host, conn.Port, conn.TLSConfig = first.Host, first.Port, first.TLSConfig
	conn.Fallbacks = nil
	for _, a := range attempts[1:] {
		conn.Fallbacks = append(conn.Fallbacks, &a)
	}
}

// withAttempts returns a copy of conn with copies of other attempts. They keep conn's sslcert, which
// pgx presents only with the copies that it has made of its own tls.Config.
func withAttempts(conn *pgx.ConnConfig, attempts []attempt) *pgx.ConnConfig {
	own := append(tlsConfigs(conn), new(tls.Config))[0]
	var wanted []*tls.Config
	attempts = slices.Clone(attempts)
	for i, a := range attempts {
		if a.TLSConfig != nil {
			wanted = append(wanted, a.TLSConfig)
			attempts[i].TLSConfig = own
		}
	}
	shallow := *conn
	setAttempts(&shallow, attempts)
	conn = shallow.Copy()
	for i, c := range tlsConfigs(conn) {
		copyExported(c, wanted[i])
	}
	return conn
}

// copyExported sets the exported fields of a struct to those of another.
func copyExported[T any](to, from *T) {
	target, source := reflect.ValueOf(to).Elem(), reflect.ValueOf(from).Elem()
	for i := range target.NumField() {
		if target.Type().Field(i).IsExported() {
			target.Field(i).Set(source.Field(i))
		}
	}
}

// identicalTLS is sameTLS for all that a program can set. It compares functions by their code.
func identicalTLS(a, b *tls.Config) bool {
	if a == nil || b == nil {
		return a == b
	}
	x, y := reflect.ValueOf(a).Elem(), reflect.ValueOf(b).Elem()
	for i := range x.NumField() {
		var same bool
		switch field := x.Type().Field(i); {
		case !field.IsExported():
			continue
		case field.Name == "RootCAs":
			same = samePool(a.RootCAs, b.RootCAs)
		case field.Type.Kind() == reflect.Func:
			same = sameCode(x.Field(i).Interface(), y.Field(i).Interface())
		default:
			same = reflect.DeepEqual(x.Field(i).Interface(), y.Field(i).Interface())
		}
		if !same {
			return false
		}
	}
	return true
}
