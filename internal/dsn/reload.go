package dsn

import (
	"cmp"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"

	"github.com/jackc/pgx/v5"
)

// Reload updates config, a copy of n.Conn for one login, from the password file, the service file
// and the file of sslrootcert. It keeps the values that the application has changed since Parse.
// pgx itself reads sslcert and sslkey for each connection. Reload is safe for concurrent use.
func (n Node) Reload(config *pgx.ConnConfig) {
	if n.credentials != nil {
		var hosts []string
		if n.passfileHosts != nil {
			hosts = *n.passfileHosts
		}
		n.credentials.reload(config, hosts)
	}
	if n.roots != nil {
		for _, c := range tlsConfigs(config) {
			c.RootCAs = n.roots.current(c.RootCAs)
		}
	}
}

// renewableFile is a file that another program may replace at any time. It is safe for
// concurrent use.
type renewableFile struct {
	// path is absolute, because the working directory may change.
	path string
	// lastGood is the text at the start, or the last one that reread has accepted.
	lastGood atomic.Pointer[string]
}

func newRenewableFile(path, text string) *renewableFile {
	f := &renewableFile{path: path}
	if abs, err := filepath.Abs(path); err == nil {
		f.path = abs
	}
	f.lastGood.Store(&text)
	return f
}

// name returns the path, or "" if f is nil.
func (f *renewableFile) name() string {
	if f == nil {
		return ""
	}
	return f.path
}

// reread returns what parse finds in the file. If the file is missing or parse finds nothing, as
// while the file is being written, it returns what parse finds in the last good text.
func reread[T any](f *renewableFile, parse func(text string) (T, bool)) (T, bool) {
	if info, err := os.Stat(f.path); err == nil && info.Mode().IsRegular() { // a pipe gives its text once
		data, err := os.ReadFile(f.path)
		text := string(data)
		if value, found := parse(text); found && err == nil {
			f.lastGood.Store(&text)
			return value, true
		}
	}
	return parse(*f.lastGood.Load())
}

// credentialFiles says where the user and the password of one host have come from. It is immutable.
type credentialFiles struct {
	// parsed is the result of Parse, without the application's changes.
	parsed   account
	password string
	// service is nil unless it has given the user or the password, and passfile is nil if a
	// password is given.
	service  *serviceLogin
	passfile *renewableFile
}

// reload updates the user and the password of config. ownHosts is Node.passfileHosts.
func (c *credentialFiles) reload(config *pgx.ConnConfig, ownHosts []string) {
	if config.Password != c.password {
		return // the application has set it, and it belongs to the present user
	}
	seed := c.parsed
	if c.service != nil {
		user, password := c.service.current()
		seed.user, config.Password = cmp.Or(user, seed.user), cmp.Or(password, config.Password)
		if config.User == c.parsed.user && config.User != seed.user {
			config.Database, config.User = cmp.Or(config.Database, config.User), seed.user
		}
	}
	if c.passfile == nil {
		return
	}
	password, found := reread(c.passfile, func(text string) (string, bool) {
		if password, found := accountOf(config, ownHosts).findPassword(text); found {
			return password, true
		}
		return seed.findPassword(text)
	})
	if found {
		config.Password = password
	}
}

// WithPassfileHosts returns n, a result of At, with the hosts whose lines of the password file
// Reload prefers to the line of the data source name's host. "*" stands for the lines for every host.
func (n Node) WithPassfileHosts(hosts ...string) Node {
	hosts = slices.Clone(hosts)
	n.passfileHosts = &hosts
	return n
}
