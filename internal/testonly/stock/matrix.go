package stock

import "time"

// Route says how connections find the primary.
type Route uint8

// The routes. The first two lead to three servers under Patroni, whose own timers decide when it fails over.
const (
	UnknownRoute Route = iota
	// Listed has each server in the data source name.
	Listed
	// HAProxy has the configuration that comes with Patroni.
	HAProxy
	// Service is an address that refuses while it has no primary, as a Service of Kubernetes does. Open
	// connections stay with their server.
	Service
	// Name is a host name that leads to the old primary until the new one is up, as with RDS.
	Name
	// OneServer has no standby, so its server starts again.
	OneServer
)

// HasPatroni reports whether Patroni manages the servers.
func (r Route) HasPatroni() bool { return r == Listed || r == HAProxy }

// Deployment is a cluster, and the way to it.
type Deployment struct {
	Name  string
	Route Route
	// Pooled puts PgBouncer in transaction mode before each address. With listed hosts it runs on its
	// server's machine, and otherwise on the program's.
	Pooled bool
}

var deployments = []Deployment{
	{"name", Name, false},
	{"PgBouncer+name", Name, true},
	{"Patroni", Listed, false},
	{"HAProxy+Patroni", HAProxy, false},
	{"PgBouncers+Patroni", Listed, true},
	{"Service", Service, false},
	{"PgBouncer+Service", Service, true},
	{"server", OneServer, false},
}

// Fault is what happens to the primary.
type Fault string

// The faults.
const (
	// Kill ends the server's processes, and Patroni. The machine resets their connections, and keeps its PgBouncer.
	Kill Fault = "kill"
	// LostMachine drops all packets of the machine.
	LostMachine Fault = "lost"
	// Switchover begins with a fast shutdown.
	Switchover Fault = "switchover"
	// Drained is a switchover under anywriter drain.
	Drained Fault = "drained"
)

// IsPlanned reports whether the fault is a switchover.
func (f Fault) IsPlanned() bool { return f == Switchover || f == Drained }

// Cell is one deployment with one fault.
type Cell struct {
	Deployment
	Fault Fault
	// FullPool limits the DB and the pool to fullPoolSize connections. Each is in a transaction when the fault begins.
	FullPool bool
}

// Cells returns the whole matrix. The deployments with the longest outage come first.
func Cells() (cells []Cell) {
	for _, d := range deployments {
		for _, f := range []Fault{Kill, LostMachine, Switchover, Drained} {
			cells = append(cells, Cell{Deployment: d, Fault: f})
		}
		if d.Pooled { // PgBouncer keeps a client's connection while its server is silent
			cells = append(cells, Cell{Deployment: d, Fault: LostMachine, FullPool: true})
		}
	}
	return cells
}

// String returns the name of the cell's subtest.
func (c Cell) String() string {
	name := c.Name + "," + string(c.Fault)
	if c.FullPool {
		name += ",full"
	}
	return name
}

// IsSample reports whether the cell is one of three that stand for the matrix at a lesser depth. Together they
// have each kind of fault, and Patroni, HAProxy and PgBouncer.
func (c Cell) IsSample() bool {
	switch c.String() {
	case "Patroni,kill", "PgBouncer+Service,lost", "HAProxy+Patroni,drained":
		return true
	default:
		return false
	}
}

// ServiceSilence is how long a Service still leads to a lost machine, before it refuses.
const ServiceSilence = 10 * time.Second

// Outage returns how long a deployment without Patroni has no primary.
func (c Cell) Outage() time.Duration {
	switch {
	case c.Route == Name && c.Fault.IsPlanned():
		return 60 * time.Second // RDS takes 60 to 120 s
	case c.Route == Name && c.Pooled:
		return 115 * time.Second // PgBouncer can add just over 30 s, and the default of outage_wait is 150 s
	case c.Route == Name:
		return 125 * time.Second // its longest time, and the 5 s for which its name is cached
	case c.Route == Service && !c.Fault.IsPlanned():
		return 34 * time.Second // a lease of 30 s, a promotion and a readiness probe
	case c.Fault == LostMachine:
		return 60 * time.Second // a reboot
	default:
		return 5 * time.Second // a restart or a promotion
	}
}

// mayLoseCommits reports whether a standby takes over that may not have received the last commits.
func (c Cell) mayLoseCommits() bool { return c.Route != OneServer && !c.Fault.IsPlanned() }
