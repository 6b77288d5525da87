package network

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

// subnet begins all addresses. It is reserved for documentation (RFC 5737).
const subnet = "192.0.2."

// domain ends all names. It is reserved for tests (RFC 2606).
const domain = "test"

// endpointName is a name that can move from host to host.
const endpointName = "endpoint." + domain

// serviceIP is the address of a Service. No host has it.
const serviceIP = subnet + "200"

// resolverTimeout is how long the client's resolver waits for an answer. The usual 5 s would be hard to
// tell from the delays of a busy machine.
const resolverTimeout = 30 * time.Second

// rules drop the packets of the bridge's ports that are in a set. As behind a router, a host that is cut off
// still seems to be there, because ARP works.
const rules = `
table bridge faults {
	set cut { type ifname; }
	set unplugged { type ifname; }
	counter lost {}
	chain forward {
		type filter hook forward priority 0;
		ether type ip iifname @cut drop
		ether type ip oifname @cut drop
		iifname @unplugged drop
		oifname @unplugged drop
	}
}`

// network is a bridge with hosts. The sandbox's own namespace is the host client.
type network struct {
	t   *testing.T
	dir string
	// bridge is the file of the bridge's namespace.
	bridge             string
	hosts              []*host
	client, nameServer *host
	dnsmasq            *os.Process
	// servers counts the hosts with PostgreSQL.
	servers int
	// endpoint, if set, is the host to which endpointName leads.
	endpoint *host
}

// host is a namespace with one link. The bridge's port has the host's name.
type host struct {
	pgtest.Host
	name string
	// unnamed is set if the name server doesn't know the host.
	unnamed bool
}

func (h *host) fullName() string { return h.name + "." + domain }

func newNetwork(t *testing.T, dir string) *network {
	links, err := net.Interfaces()
	require.NoError(t, err)
	require.False(t, slices.ContainsFunc(links, func(l net.Interface) bool { return l.Flags&net.FlagUp != 0 }), "the namespace isn't new")
	run(t, "mount", "-t", "tmpfs", "sandbox", dir)

	n := &network{t: t, dir: dir}
	n.bridge = n.newNamespace("bridge")
	n.shell(n.bridge, "ip link add bridge0 up type bridge")
	n.nft(rules)
	n.client = n.attach("client", "/proc/1/ns/net")
	n.nameServer = n.addHost("dns")
	n.startNameServer()
	return n
}

func (n *network) writeFile(name, text string) (path string) {
	path = filepath.Join(n.dir, name)
	require.NoError(n.t, os.WriteFile(path, []byte(text), 0o644))
	return path
}

func (n *network) newNamespace(name string) (file string) {
	file = n.writeFile(name+".net", "")
	run(n.t, "unshare", "--net="+file, "true")
	return file
}

func (n *network) shell(namespace, script string) string {
	return run(n.t, "nsenter", "--net="+namespace, "sh", "-e", "-c", script)
}

func (n *network) nft(command string) string {
	return run(n.t, "nsenter", "--net="+n.bridge, "nft", command)
}

// addHost adds a host, which the name server knows as name.test.
func (n *network) addHost(name string) *host {
	h := n.attach(name, n.newNamespace(name))
	if n.dnsmasq != nil {
		n.publishNames()
	}
	return h
}

func (n *network) attach(name, namespace string) *host {
	h := &host{Namespace: namespace, IP: fmt.Sprint(subnet, len(n.hosts)+1), name: name}
	n.shell(n.bridge, fmt.Sprintf("ip link add name %s up master bridge0 type veth peer name eth0 netns '%s'", name, namespace))
	n.shell(namespace, fmt.Sprintf("ip address add %s/24 dev eth0; ip link set eth0 up; ip link set lo up", h.IP))
	n.hosts = append(n.hosts, h)
	return h
}

// startNameServer starts dnsmasq without an upstream, and makes it the sandbox's only resolver.
func (n *network) startNameServer() {
	cmd := exec.Command("nsenter", "--net="+n.nameServer.Namespace, "dnsmasq", "--no-daemon", "--conf-file=/dev/null",
		"--no-resolv", "--no-hosts", "--local=/"+domain+"/", "--addn-hosts="+n.writeFile("hosts", n.hostsFile()))
	require.NoError(n.t, cmd.Start())
	n.dnsmasq = cmd.Process
	n.t.Cleanup(func() {
		assert.NoError(n.t, cmd.Process.Kill())
		_ = cmd.Wait() // it was killed
	})
	config := fmt.Sprintf("nameserver %s\nsearch %s\noptions timeout:%.0f\n", n.nameServer.IP, domain, resolverTimeout.Seconds())
	run(n.t, "mount", "--no-mtab", "--bind", n.writeFile("resolv.conf", config), "/etc/resolv.conf")
	n.awaitNames()
}

func (n *network) hostsFile() string {
	var lines strings.Builder
	for _, h := range n.hosts {
		if !h.unnamed {
			fmt.Fprintln(&lines, h.IP, h.fullName())
		}
	}
	if n.endpoint != nil {
		fmt.Fprintln(&lines, n.endpoint.IP, endpointName)
	}
	return lines.String()
}

func (n *network) publishNames() {
	n.writeFile("hosts", n.hostsFile())
	require.NoError(n.t, n.dnsmasq.Signal(syscall.SIGHUP))
	n.awaitNames()
}

func (n *network) awaitNames() {
	for _, h := range n.hosts {
		eventually(n.t, func(t *assert.CollectT) {
			ctx, cancel := context.WithTimeout(n.t.Context(), time.Second) // a query to a host that starts may be lost
			defer cancel()
			_, err := net.DefaultResolver.LookupHost(ctx, h.fullName())
			if h.unnamed {
				assert.ErrorContains(t, err, "no such host")
			} else {
				assert.NoError(t, err)
			}
		})
	}
}

// removeName makes the name server deny that a host exists.
func (n *network) removeName(h *host) {
	h.unnamed = true
	n.publishNames()
}

// moveEndpoint lets endpointName lead to a host.
func (n *network) moveEndpoint(to *host) {
	n.endpoint = to
	n.publishNames()
}

// serviceRules do on the client what kube-proxy does on a node. A new connection goes to the Service's endpoint, or
// is refused if there is none. An open connection keeps its destination, because the rule with ct keeps its tracking on.
const serviceRules = `
table ip service
delete table ip service
table ip service {
	chain translate { type nat hook output priority -100; %s }
	chain refuse { type filter hook output priority 0; ip daddr ` + serviceIP + ` reject; ct state invalid counter; }
}`

// routeService lets serviceIP lead to a host, or with nil to none.
func (n *network) routeService(to *host) {
	rule := ""
	if to != nil {
		rule = fmt.Sprintf("ip daddr %s dnat to %s;", serviceIP, to.IP)
	}
	run(n.t, "nft", fmt.Sprintf(serviceRules, rule))
}

// awaitAcknowledgments waits until the client has acknowledged all that a host has sent. Otherwise the host would
// repeat that after a cut, and the client's kernel would answer with a new RST.
func (n *network) awaitAcknowledgments(h *host) {
	eventually(n.t, func(t *assert.CollectT) {
		assert.NotContains(t, n.shell(h.Namespace, "ss --tcp --numeric --options dst "+n.client.IP), "timer:(on")
	})
}

// cut drops all IP packets from and to a host, until heal is called.
func (n *network) cut(h *host) (heal func()) {
	n.nft("add element bridge faults cut { " + h.name + " }")
	return func() { n.nft("delete element bridge faults cut { " + h.name + " }") }
}

// unplug drops all frames from and to a host, for good.
func (n *network) unplug(h *host) { n.nft("add element bridge faults unplugged { " + h.name + " }") }

// loseQuery drops the next query for a host's name. The result reports whether that has happened.
func (n *network) loseQuery(h *host) (isLost func() bool) {
	const nameOffset = 8 + 12 + 1 // the headers of UDP and DNS, and the length of the first label
	n.nft(fmt.Sprintf("add rule bridge faults forward udp dport 53 @th,%d,%d %#x limit rate 1/day burst 1 packets counter name lost drop",
		8*nameOffset, 8*len(h.name), h.name))
	return func() bool { return strings.Contains(n.nft("list counter bridge faults lost"), "packets 1 ") }
}

func TestNetworkIsClosed(t *testing.T) {
	onNetwork(t, func(t *testing.T, n *network) {
		n.addHost("pg-0")
		for _, h := range n.hosts {
			assert.Regexp(t, `^`+subnet+`0/24 dev eth0 .*\n$`, n.shell(h.Namespace, "ip -4 route"), h.name)
			assert.NotContains(t, n.shell(h.Namespace, "ip route show table all"), " via ", h.name)
			assert.Regexp(t, `^lo .*\neth0@.*\n$`, n.shell(h.Namespace, "ip -brief link show up"), h.name)
		}
		assert.Empty(t, n.shell(n.bridge, "ip -4 route"))
		assert.Equal(t, len(n.hosts), strings.Count(n.shell(n.bridge, "ip -brief link show master bridge0"), "\n"), "ports of the bridge")
	})
}
