package scratchdb

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/internal/dsn"
)

// connectTimeout applies if the data source name has no connect_timeout.
const connectTimeout = 10 * time.Second

// atAfterHost matches a URL with an @ in its path or query, where an unescaped password may end.
var atAfterHost = regexp.MustCompile(`(?s)^\w+://[^/?#]*[/?#].*@`)

// ParseDSN reads the data source name of one server as pgx does, environment included. The result
// has a ConnectTimeout. No error shows a password.
func ParseDSN(name string) (*pgconn.Config, error) {
	config, err := pgconn.ParseConfig(name)
	// The errors of pgx can quote a password that isn't percent-encoded, and pgx can take a part of it
	// for the database's name. dsn.Parse does neither, but refuses some parameters that pgx accepts.
	if err != nil || atAfterHost.MatchString(name) {
		if _, err := dsn.Parse(name); err != nil {
			return nil, err
		}
	}
	if err != nil {
		return nil, errors.New("the data source name must be a URL or a keyword/value string as libpq reads them")
	}
	hosts := map[string]bool{fmt.Sprint(config.Host, ":", config.Port): true}
	for _, f := range config.Fallbacks {
		hosts[fmt.Sprint(f.Host, ":", f.Port)] = true
	}
	if len(hosts) > 1 {
		return nil, fmt.Errorf("the data source name has %d hosts, but all nodes need the same server", len(hosts))
	}
	if config.ConnectTimeout <= 0 {
		config.ConnectTimeout = connectTimeout
	}
	return config, nil
}

// databasePrefix returns a prefix to which a database's name can be appended. config is the parsed name. Each
// candidate is parsed again, because a mistake would make tests run in the user's own database.
func databasePrefix(name string, config *pgconn.Config) (string, error) {
	separators := []string{" ", "'' "} // the second ends an empty last value
	if strings.HasPrefix(name, "postgres://") || strings.HasPrefix(name, "postgresql://") {
		separators = []string{"&", "", "?"} // after a parameter, after "?" or "&", and without a query
	}
	const probe = "anywriter_probe"
	for _, separator := range separators {
		prefix := name + separator + "dbname="
		c, err := pgconn.ParseConfig(prefix + probe)
		if err == nil && c.Database == probe && c.User == config.User && c.Password == config.Password {
			return prefix, nil
		}
	}
	return "", errors.New("another database can't be named in the data source name; quote its last value")
}
