package login

import (
	"errors"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/server/session"
)

// The limits of connections, from the quotas in AWS's user guide.
const (
	MaxConnections   = 10_000
	MaxMessageBytes  = 10 << 20
	MaxConnectionAge = time.Hour
	maxTokenAge      = 7 * 24 * time.Hour
)

// Database is the only database of a cluster.
const Database = "postgres"

// Password stands in data source names, because many clients refuse to send an empty one.
const Password = "any-password"

// Check returns the error that refuses a login, or nil. mayLogIn says that the role is admin, or has
// LOGIN and an IAM mapping.
func Check(database, password string, mayLogIn bool, now time.Time) error {
	signed, lifetime, isToken := parseToken(password)
	switch end := signed.Add(lifetime); {
	case lifetime > maxTokenAge:
		return sqlerr.Fatal("08006", "unable to accept connection, access denied").
			WithHint("A token may be valid for a week at most: X-Amz-Expires can't exceed %.0f.", maxTokenAge.Seconds())
	case isToken && now.After(end):
		return sqlerr.Fatal("08006", "unable to accept connection, access denied").
			WithHint("The token expired at %s, and the cluster's time is %s.", end.Format(time.RFC3339), now.UTC().Format(time.RFC3339))
	case !mayLogIn:
		return sqlerr.Fatal("28000", "unable to accept connection, access denied").
			WithHint("Log in as admin, or as a role that has LOGIN and a mapping from AWS IAM GRANT.")
	case database != Database:
		return sqlerr.Fatal("55000", "database \"%s\" is not currently accepting connections", database).
			WithHint("The only database is %s.", Database)
	}
	return nil
}

// parseToken returns when a token was signed, and for how long. A token is a URL that is signed by AWS
// Signature Version 4.
func parseToken(password string) (signed time.Time, lifetime time.Duration, isToken bool) {
	_, query, _ := strings.Cut(password, "?")
	values, _ := url.ParseQuery(query) // it returns the pairs that are well-formed
	signed, err := time.Parse("20060102T150405Z", values.Get("X-Amz-Date"))
	if err != nil {
		return time.Time{}, 0, false
	}
	seconds, err := strconv.ParseUint(values.Get("X-Amz-Expires"), 10, 32)
	if errors.Is(err, strconv.ErrSyntax) { // a number out of range becomes the largest
		return time.Time{}, 0, false
	}
	return signed, time.Duration(seconds) * time.Second, true
}

// SessionSettings removes the parameters of a login that are no settings. amzn-cluster-id names the cluster
// behind a VPC endpoint. sslrootcert comes from the simulator's own URLs: postgres.js 3 sends the server
// each key that it doesn't know.
func SessionSettings(settings []session.Parameter) []session.Parameter {
	return slices.DeleteFunc(settings, func(p session.Parameter) bool {
		return p.Name == "sslrootcert" || strings.EqualFold(strings.ReplaceAll(p.Name, "_", "-"), "amzn-cluster-id")
	})
}
