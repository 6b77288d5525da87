package cluster

import "sync"

// listedHosts has each address that Open or SetNodes was given. The zero value is empty, and it is safe for
// concurrent use.
type listedHosts struct{ set sync.Map }

type hostPort struct {
	host string
	port uint16
}

func (l *listedHosts) add(config *Config) {
	for _, n := range config.seeds().Nodes {
		l.set.Store(hostPort{n.Conn.Host, n.Conn.Port}, true)
	}
}

func (l *listedHosts) has(host string, port uint16) bool {
	_, found := l.set.Load(hostPort{host, port})
	return found
}
