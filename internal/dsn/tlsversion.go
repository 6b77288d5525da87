package dsn

import (
	"cmp"
	"crypto/tls"
	"errors"
	"os"
	"strings"

	"github.com/jackc/pgx/v5"
)

// libpq's keys for the versions of TLS that a client takes. pgx doesn't know them.
const (
	minTLS = "ssl_min_protocol_version"
	maxTLS = "ssl_max_protocol_version"
)

var errTLSVersion = errors.New("dsn: the value of ssl_min_protocol_version or ssl_max_protocol_version, or of PGSSLMINPROTOCOLVERSION or " +
	"PGSSLMAXPROTOCOLVERSION, can't be used: want TLSv1, TLSv1.1, TLSv1.2 or TLSv1.3, and the minimum must not exceed the maximum")

// tlsVersions are the bounds of the versions of TLS. Zero is Go's own bound.
type tlsVersions struct{ low, high uint16 }

// takeTLSVersions reads the bounds from the parameters or the environment.
func takeTLSVersions(parameters map[string]string) (v tlsVersions, err error) {
	known := map[string]uint16{
		"": 0, "tlsv1": tls.VersionTLS10, "tlsv1.1": tls.VersionTLS11, "tlsv1.2": tls.VersionTLS12, "tlsv1.3": tls.VersionTLS13,
	}
	low, ok := known[strings.ToLower(cmp.Or(parameters[minTLS], os.Getenv("PGSSLMINPROTOCOLVERSION")))]
	high, ok2 := known[strings.ToLower(cmp.Or(parameters[maxTLS], os.Getenv("PGSSLMAXPROTOCOLVERSION")))]
	if !ok || !ok2 || high != 0 && low > high {
		return v, errTLSVersion
	}
	return tlsVersions{low: low, high: high}, nil
}

// apply sets the bounds in all TLS configurations of config.
func (v tlsVersions) apply(config *pgx.ConnConfig) {
	for _, c := range tlsConfigs(config) {
		c.MinVersion, c.MaxVersion = v.low, v.high
	}
}
