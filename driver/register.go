package driver

import (
	"context"
	"database/sql"
	"database/sql/driver"
)

// Name is the name under which the driver is registered with database/sql.
const Name = "anywriter"

func init() { sql.Register(Name, Driver{}) }

// Driver is the registered driver. Its zero value is ready; it is stateless.
type Driver struct{}

var (
	_ driver.Driver        = Driver{}
	_ driver.DriverContext = Driver{}
)

// OpenConnector reads a data source name. Nothing is dialed or started before
// the first use.
func (Driver) OpenConnector(name string) (driver.Connector, error) {
	config, err := parseName(name)
	if err != nil {
		return nil, err
	}
	return NewConnector(config), nil
}

// parseName is ParseConfig for a caller that can't set a DialFunc afterwards.
func parseName(name string) (Config, error) {
	config, err := ParseConfig(name)
	if err != nil {
		return Config{}, err
	}
	return config, internals.CheckDialable(config)
}

// Open opens a handle. database/sql calls OpenConnector instead, but wrappers without
// that method call Open for each handle. All handles of the same name share one
// cluster, which is closed with the last of them.
//
// Open dials nothing, unless a server has refused the credentials of the name. It then logs in, and
// returns another refusal, because a wrapper may renew its token only after such an error.
func (d Driver) Open(name string) (driver.Conn, error) {
	shared, err := sharedConnectors.acquire(name)
	if err != nil {
		return nil, err
	}
	opened, err := shared.Connect(context.Background())
	if err != nil {
		sharedConnectors.release(shared)
		return nil, err
	}
	c := opened.(*conn)
	c.shared, c.wrapper.shared = shared, shared
	if err := shared.recheckCredentials(c.session); err != nil {
		_ = c.Close() // never fails
		return nil, err
	}
	return c, nil
}
