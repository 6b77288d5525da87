package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/cmd/anywriter/internal/mesh"
	"github.com/anywriter/anywriter/cmd/anywriter/internal/mesh/handover"
	"github.com/anywriter/anywriter/internal/simsupport/meshinstall"
)

const meshHandoverUsage = `usage: anywriter mesh handover [flags] [DSN]

Moves the writes of a mesh to another server, while your programs run. It makes
the writer read-only, waits for its transactions and for the reserves, advances
the successor's sequences, and records the successor. The writes pause for about
a second. The old writer stays read-only, and can be restarted at once.

If it times out or is interrupted, it opens the old writer again. After a kill,
run it again. Use the hosts and keys of your programs, without a pooler, and a
superuser. With another role, it names the grants that the role lacks.
` + targetUsage

// runMeshHandover moves a mesh's writes.
func runMeshHandover(ctx context.Context, args []string, stdout, stderr io.Writer) error {
	c := handover.Config{Progress: progressTo(stdout)}
	flags := newFlagSet("mesh handover", meshHandoverUsage)
	flags.Func("to", "make this `host` the writer, instead of the first reserve that is ready", setHost(&c.To))
	flags.Func("lost", "give up this `host`, which is gone for good, with the commits that it hadn't sent", setHost(&c.Lost))
	flags.BoolVar(&c.KeepWritable, "keep-writable", false, "make the old writer writable again, as failover_delay needs")
	flags.BoolVar(&c.DryRun, "dry-run", false, "make the checks and print the plan, but change nothing")
	flags.DurationVar(&c.Timeout, "timeout", meshTimeout, "how long to wait for a reserve, and for the writer's transactions")
	config, err := parseMeshTarget(flags, args, &c.Timeout, stderr)
	if err != nil {
		return err
	}
	c.Addresses = addressesOf(config)
	for _, host := range []*string{&c.To, &c.Lost} {
		if *host, err = findHost(c.Addresses, *host); err != nil {
			return fmt.Errorf("nothing was changed: %w", err)
		}
	}
	if c.To != "" && c.To == c.Lost {
		return badUsage(stderr, "--to and --lost name the same server")
	}
	c.OrdersAsListed, c.HasFailoverDelay = config.Settings.WriterOrder == "listed", config.Settings.FailoverDelay != 0
	c.Write = func(ctx context.Context, addresses []mesh.Address) error { return writeNothing(ctx, config, addresses) }
	return withGrants(handover.Run(ctx, c), stderr)
}

// setHost returns the parser of a flag that names a host. It refuses an empty value, which is most likely an unset shell
// variable.
func setHost(host *string) func(string) error {
	return func(value string) error {
		if *host = value; value == "" {
			return fmt.Errorf("want a host of the data source name")
		}
		return nil
	}
}

// findHost returns the name of the address that a host stands for, with or without its port. It returns "" for "".
func findHost(addresses []mesh.Address, host string) (string, error) {
	var all, matches []string
	for _, a := range addresses {
		if host == a.Name || host == "" {
			return host, nil
		}
		if all = append(all, a.Name); host == a.Conn.Host || net.JoinHostPort(strings.Trim(host, "[]"), fmt.Sprint(a.Conn.Port)) == a.Name {
			matches = append(matches, a.Name)
		}
	}
	switch len(matches) {
	case 0:
		return "", fmt.Errorf("the data source name doesn't list %s, but only %s", host, strings.Join(all, ", "))
	case 1:
		return matches[0], nil
	default:
		return "", fmt.Errorf("%s can be any of %s; add the port", host, strings.Join(matches, ", "))
	}
}

// writeNothing sends an empty write through the driver, to some of a configuration's nodes in any database.
func writeNothing(ctx context.Context, config cluster.Config, addresses []mesh.Address) error {
	var nodes []cluster.NodeConfig
	for _, n := range config.Nodes {
		if i := slices.IndexFunc(addresses, func(a mesh.Address) bool { return a.Name == n.Name }); i >= 0 {
			n.Conn = addresses[i].Conn.Copy()
			nodes = append(nodes, n)
		}
	}
	config.Nodes = nodes
	settings := &config.Settings
	settings.Engine, settings.MaxWriters = "mesh", 1
	// The command's role may be exempt from read-only, as on Spock, and so see all servers as writable. With this order,
	// the pool doesn't hand the writes back to an earlier server.
	settings.WriterOrder = "identity"
	pool, err := cluster.Open(ctx, config)
	if err != nil {
		return err
	}
	defer pool.Close()
	_, err = pool.Exec(ctx, meshinstall.EmptyWrite)
	return err
}
