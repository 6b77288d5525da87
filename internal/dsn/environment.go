package dsn

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
)

// errEmpty is the error for an empty data source name: most likely a variable isn't
// set.
var errEmpty = errors.New("dsn: the data source name is empty, and no environment variable names a server (PGHOST, PGSERVICE, …)")

func isSet(variable string) bool { return os.Getenv(variable) != "" }

// EnvironmentNamesServer reports whether libpq's variables make an empty data source name valid.
func EnvironmentNamesServer() bool {
	return slices.ContainsFunc([]string{"PGHOST", "PGHOSTADDR", "PGPORT", "PGDATABASE", "PGUSER", "PGSERVICE"}, isSet)
}

// checkEnvironment refuses an empty data source name if the environment doesn't name a
// server either. It also refuses variables of libpq that demand security features that
// the driver lacks.
func checkEnvironment(text string) error {
	if text == "" && !EnvironmentNamesServer() {
		return errEmpty
	}
	for _, variable := range []string{"PGSSLCRL", "PGSSLCRLDIR", "PGREQUIREPEER"} {
		if isSet(variable) {
			return fmt.Errorf("dsn: the environment variable %s can't be honoured: it isn't implemented", variable)
		}
	}
	if os.Getenv("PGGSSENCMODE") == "require" {
		return errors.New("dsn: PGGSSENCMODE=require can't be honoured: encryption by GSSAPI isn't implemented")
	}
	if os.Getenv("PGREQUIRESSL") == "1" && !isSet("PGSSLMODE") && !strings.Contains(text, "sslmode") {
		return errors.New("dsn: PGREQUIRESSL isn't read: use PGSSLMODE=require")
	}
	if encoding := os.Getenv("PGCLIENTENCODING"); encoding != "" && encoding != "auto" && utf8Encoding(encoding) == "" &&
		!strings.Contains(text, "client_encoding") {
		return errors.New("dsn: PGCLIENTENCODING must be UTF8 or unset: a program in Go reads and writes UTF-8")
	}
	return nil
}

// utf8Encoding returns PostgreSQL's name of UTF-8 if value is one of the names of
// UTF-8, or else "".
func utf8Encoding(name string) string {
	switch plainWord(name) {
	case "utf8", "unicode":
		return "UTF8"
	}
	return ""
}
