package scratchdb

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/internal/dsn"
)

// connectTimeout applies if the data source name has no connect_timeout.
const connectTimeout = 10 * time.Second

// ParseDSN reads the data source name of one server as pgx does, environment included. The result
// has a ConnectTimeout. No error shows a password.
func ParseDSN(name string) (*pgconn.Config, error) {
	// The errors of pgx can quote a password that isn't percent-encoded. Those of dsn.Parse can't.
	parsed, err := dsn.Parse(name)
	if err != nil {
		return nil, err
	}
	if len(parsed.Nodes) > 1 {
		return nil, fmt.Errorf("the data source name has %d hosts, but all nodes need the same server", len(parsed.Nodes))
	}
	config, err := pgconn.ParseConfig(name)
	if err != nil {
		return nil, errors.New("the data source name must be a URL or a keyword/value string as libpq reads them")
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
