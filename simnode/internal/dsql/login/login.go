package login

import (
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
	switch end, isToken := tokenEnd(password); {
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

// tokenEnd returns the time at which a token expires. A token is a URL that is signed by AWS
// Signature Version 4.
func tokenEnd(password string) (end time.Time, isToken bool) {
	_, query, _ := strings.Cut(password, "?")
	values, _ := url.ParseQuery(query) // it returns the pairs that are well-formed
	signed, err := time.Parse("20060102T150405Z", values.Get("X-Amz-Date"))
	if err != nil {
		return time.Time{}, false
	}
	seconds, err := strconv.ParseUint(values.Get("X-Amz-Expires"), 10, 64)
	if err != nil {
		return time.Time{}, false
	}
	return signed.Add(time.Duration(min(seconds, uint64(maxTokenAge/time.Second))) * time.Second), true
}

// WithoutClusterID removes the option that names the cluster behind a VPC endpoint, which is no setting.
func WithoutClusterID(settings []session.Parameter) []session.Parameter {
	return slices.DeleteFunc(settings, func(p session.Parameter) bool {
		return strings.EqualFold(strings.ReplaceAll(p.Name, "_", "-"), "amzn-cluster-id")
	})
}
