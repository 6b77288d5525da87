package dsn

import (
	"fmt"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
)

// tcpKeys are libpq's keys for TCP sockets. pgx doesn't know them.
func tcpKeys() []string {
	return []string{"keepalives", "keepalives_idle", "keepalives_interval", "keepalives_count", "tcp_user_timeout"}
}

// tcpOptions are the values of tcpKeys. The zero value leaves a socket as Go makes it.
type tcpOptions struct {
	keepAlive         net.KeepAliveConfig // without Enable
	off               bool
	userTimeoutMillis int
}

// readTCPOptions reads tcpKeys from the parameters.
func readTCPOptions(parameters map[string]string) (o tcpOptions, err error) {
	for _, key := range tcpKeys() {
		text, given := parameters[key]
		if !given {
			continue
		}
		n, err := strconv.ParseInt(strings.Trim(text, spaces), 10, 32)
		if err != nil {
			return o, fmt.Errorf("dsn: the value of %s must be a whole number", key)
		}
		value := int(n)
		if n <= 0 {
			value = -1 // what 0 is to libpq: the system's default
		}
		switch key {
		case "keepalives":
			o.off = n == 0
		case "keepalives_idle":
			o.keepAlive.Idle = time.Duration(value) * time.Second
		case "keepalives_interval":
			o.keepAlive.Interval = time.Duration(value) * time.Second
		case "keepalives_count":
			o.keepAlive.Count = value
		default:
			o.userTimeoutMillis = max(value, 0)
		}
	}
	return o, nil
}

// apply gives config a dial function that sets the options.
func (o tcpOptions) apply(config *pgx.ConnConfig) {
	if o == (tcpOptions{}) {
		return
	}
	d := &net.Dialer{Timeout: config.ConnectTimeout, KeepAlive: -1, KeepAliveConfig: o.keepAlive, Control: userTimeout(o.userTimeoutMillis)}
	d.KeepAliveConfig.Enable = !o.off
	config.DialFunc = d.DialContext
}
