package dsn

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
)

// secretHalves are the two parts of a marked password. Neither may be printed, nor any
// four characters of them.
var secretHalves = [2]string{"Zq7Wk", "x9KjV"}

const secret = "Zq7Wkx9KjV"

// misplaced returns texts that people write in the place of a value, where a password
// gets because of a missing quote, a wrong separator or a second copy of the name.
func misplaced(value string) []string {
	var out []string
	for _, separator := range []string{"", ",", "&", ";", "?", "#", " ", ", ", "\n", "|"} {
		out = append(out, value+separator+"password="+secret)
	}
	for _, key := range []string{"PASSWORD", "pwd", "Password ", "sslpassword"} {
		out = append(out, value+","+key+"="+secret)
	}
	return append(
		out,
		"password="+secret,
		"postgres://app:"+secret+"@h2/bank",
		value+",postgres://app:"+secret+"@h2/bank",
		value+"postgres://app:"+secret+"@h2:5432/bank?sslmode=disable",
		value+" host=h2 password="+secret,
		value+"' password='"+secret,
		value+"' password="+secret,
		`"`+value+`" password="`+secret+`"`,
	)
}

// specials are the characters that a password or a token of a cloud may hold.
var specials = strings.Split(" /?#@:%&=+,;'\"\\$![]{}<>|^~`\t\n", "")

func withSpecials() (out []string) {
	for _, c := range specials {
		out = append(out, secretHalves[0]+c+secretHalves[1], c+secret, secret+c,
			"12/"+secretHalves[0]+c+secretHalves[1], // what stands before the "/" could be a port
			secretHalves[0]+c+secretHalves[1]+"=x")
	}
	return append(out, "db.eu-1.rds.example.com:5432/?Action=connect&DBUser=app&X-Amz-Signature="+secret+"&X-Amz-Expires=900")
}

// broken returns names of every form with a marked password in a wrong place.
func broken() []string {
	var names []string
	for _, password := range withSpecials() {
		names = append(
			names,
			"postgres://app:"+password+"@h1:5432,h2:5432/bank?sslmode=disable",
			"postgres://app:"+password+"@h1",
			"postgres://:"+password+"@h1/bank",
			"postgres://h1/bank?user=app&password="+password,
			"postgres://h1/bank?user=app&password="+password+"&sslmode=disable",
			"postgres://h1/bank?sslpassword="+password+"&application_name=x",
			"host=h1 user=app password="+password,
			"host=h1 user=app password="+password+" dbname=bank",
			"password="+password+" host=h1 user=app dbname=bank",
			"host=h1 user=app password='"+password,
			"host=h1 user=app password='"+password+" dbname=bank",
			"host=h1 user=app password='"+password+"' dbname=bank",
			"host=h1 user=app passwd="+password+" dbname=bank",
			"host=h1 sslpassword="+password+" user=app",
			"host=h1 user=app password="+password+";host=h2 user=app password="+password,
			"postgres://app:"+password+"@h1/bank;postgres://app:"+password+"@h2/bank",
			"postgres://app:"+password+"@h1/bank,postgres://app:"+password+"@h2/bank",
			"postgres://app:"+password+"@h1/bankpostgres://app:"+password+"@h2/bank",
			"postgres://postgres://app:"+password+"@h1/bank",
		)
	}
	parts := []string{"postgres", "app", "pw", "h1", "5432", "bank", "application_name", "x", "frag"}
	for i := range parts {
		for _, wrong := range misplaced(parts[i]) {
			p := slices.Clone(parts)
			p[i] = wrong
			name := fmt.Sprintf("%s://%s:%s@%s:%s/%s?%s=%s", p[0], p[1], p[2], p[3], p[4], p[5], p[6], p[7])
			if i == 8 {
				name += "#" + p[8]
			}
			names = append(names, name, strings.Replace(name, ":pw@", "@", 1), strings.ReplaceAll(name, "?", "&"))
		}
	}
	for _, key := range append(pgxKeys(), "application_name", "search_path", "options", "balancer", "zone", "zones", "fence_table",
		"fence_owner", "engine", "min_idle", "schema", "ssl", "hostaddr", "fallback_application_name", "nonsense", "TimeZone") {
		for _, wrong := range append(misplaced("x"), misplaced("")...) {
			if strings.Contains(key, "file") || strings.Contains(key, "cert") || key == "sslkey" || key == "service" {
				continue // those are read, and not there
			}
			names = append(
				names,
				"host=h1 "+key+"="+wrong,
				"host=h1 "+key+"="+wrong+" user=app dbname=bank",
				"host=h1 "+key+"='"+wrong+"' user=app",
				"host=h1;host=h2 "+key+"="+wrong,
				"host=h1 user=app;"+key+"="+wrong,
				"postgres://app@h1/bank?"+key+"="+wrong,
				"postgres://app@h1/bank;"+key+"="+wrong,
				"postgres://app@h1/bank?"+key+"="+encode(wrong),
				"postgres://h1/bank?"+wrong+"="+key,
			)
		}
	}
	for _, key := range []string{"user", "dbname", "host", "port", "hostaddr", "search_path", "zone"} {
		names = append(names, "host=h1 "+key+"=app:"+secret+"@h2", "postgres://h1/?"+key+"=app:"+secret+"@h2")
	}
	return append(
		names,
		"postgres://app%3A"+secret+"@h1/bank", // encoded as one
		"postgres://app,"+secret+"@h1/bank",
		"postgres://app;"+secret+"@h1/bank",
		"postgres://app&"+secret+"@h1/bank",
		"postgres://app="+secret+"@h1/bank",
		"postgres://app%3A"+secret+"%40h1/bank",
		"app:"+secret+"@h1/bank",
		secret,
		secret+"://app@h1/bank",
		"psql postgres://app:"+secret+"@h1/bank",
		"DATABASE_URL=postgres://app:"+secret+"@h1/bank?sslmode=disable",
		"export DATABASE_URL='postgres://app:"+secret+"@h1/bank'",
		"Host=h1;Username=app;Password="+secret+";Database=bank",
		"Server=h1;User Id=app;Password="+secret,
		"host=h1 password= user="+secret,
	)
}

// TestNoSecretIsPrinted puts a marked password into every place where it doesn't
// belong. The name is refused, or the password is one: no error, no printed
// configuration and no error of a later dial shows any of it.
func TestNoSecretIsPrinted(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	clearEnv(t)
	refused := 0
	names := broken()
	for _, name := range names {
		if !checkPrinted(t, name) {
			refused++
		}
	}
	t.Logf("%d of %d names refused", refused, len(names))
}

// checkPrinted parses a name and fails if anything printable shows the secret. It
// reports whether the name is accepted.
func checkPrinted(t *testing.T, name string) bool {
	t.Helper()
	c, err := Parse(name)
	if err != nil {
		for e := err; e != nil; e = errors.Unwrap(e) {
			hides(t, name, fmt.Sprintf("%v %+v %#v", e, e, e))
		}
		return false
	}
	hides(t, name, fmt.Sprintf("%v %+v %#v %v %+v %#v %s", c, c, c, *c, *c, *c, c.Warnings))
	for _, n := range c.Nodes {
		hides(t, name, fmt.Sprintf("%v %+v %#v %s", n, n, n, n.Name))
		for key, value := range n.Conn.RuntimeParams {
			if !isExtensionSetting(key) {
				hides(t, name, key+" "+value) // a server repeats what it refuses
			}
		}
		hides(t, name, dialed(n.Conn))
	}
	return true
}

// dialed returns the error of a connection to a server that isn't there.
func dialed(config *pgx.ConnConfig) string {
	config = config.Copy()
	config.LookupFunc = func(_ context.Context, host string) ([]string, error) { return []string{host}, nil }
	config.DialFunc = func(_ context.Context, network, address string) (net.Conn, error) {
		return nil, &net.OpError{Op: "dial", Net: network, Err: fmt.Errorf("%s: %w", address, syscall.ECONNREFUSED)}
	}
	_, err := pgx.ConnectConfig(context.Background(), config)
	return fmt.Sprintf("%v %+v", err, err)
}

// hides fails if text shows four characters of the secret.
func hides(t *testing.T, name, text string) {
	t.Helper()
	text = strings.ToLower(text)
	for _, half := range secretHalves {
		for i := range len(half) - 3 {
			if strings.Contains(text, strings.ToLower(half[i:i+4])) {
				t.Errorf("%q shows the secret: %s", name, text)
				return
			}
		}
	}
}

// TestNoSecretOfTheEnvironmentIsPrinted does the same with every variable that counts.
func TestNoSecretOfTheEnvironmentIsPrinted(t *testing.T) {
	clearEnv(t)
	for _, variable := range []string{
		"PGHOST", "PGHOSTADDR", "PGPORT", "PGDATABASE", "PGUSER", "PGPASSWORD", "PGAPPNAME", "PGOPTIONS", "PGTZ",
		"PGSSLMODE", "PGSSLPASSWORD", "PGTARGETSESSIONATTRS", "PGCONNECT_TIMEOUT", "PGCLIENTENCODING", "PGCHANNELBINDING",
		"PGREQUIREAUTH", "PGMINPROTOCOLVERSION", "PGSSLNEGOTIATION", "PGDATESTYLE", "PGGEQO", "PGSERVICE",
	} {
		t.Run(variable, func(t *testing.T) {
			wrongs := append(misplaced("x"), misplaced("")...)
			if variable != "PGAPPNAME" { // which may look like this, and is in no error
				wrongs = append(wrongs, "app:"+secret+"@h2")
			}
			for _, wrong := range wrongs {
				t.Setenv(variable, wrong)
				for _, name := range []string{"", "host=h1", "user=app dbname=bank", "postgres://app@h1/bank"} {
					checkPrinted(t, name)
				}
			}
		})
	}
}

// TestNoSecretOfFilesIsPrinted does the same with the lines of a service file, and reads
// broken ones.
func TestNoSecretOfFilesIsPrinted(t *testing.T) {
	clearEnv(t)
	file := filepath.Join(t.TempDir(), "services")
	for _, key := range []string{"host", "port", "user", "dbname", "application_name", "options", "schema", "hostaddr", "sslmode", "x"} {
		for _, wrong := range misplaced("x") {
			require.NoError(t, os.WriteFile(file, []byte("[s]\n"+key+"="+wrong+"\n"), 0o600))
			checkPrinted(t, "service=s servicefile="+file)
			require.NoError(t, os.WriteFile(file, []byte("[s]\nhost=h1\npassword="+secret+"\n"+wrong+"\n"), 0o600))
			checkPrinted(t, "service=s servicefile="+file)
			checkPrinted(t, "service="+secret+" servicefile="+file)
		}
	}
}

// encode writes a value as a parameter of a URL.
func encode(value string) string { return strings.ReplaceAll(url.QueryEscape(value), "+", "%20") }
