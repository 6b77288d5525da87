package doctor

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// diagnose also checks that every problem has a remedy.
func diagnose(t *testing.T, dial cluster.DialFunc, dsns ...string) string {
	t.Helper()
	config, err := cluster.ParseConfig(dsns...)
	require.NoError(t, err)
	limit := time.Minute
	if config.DialFunc = dial; dial != nil {
		limit = 5 * time.Second // of virtual time
	}
	d := Examine(t.Context(), config, limit)
	for _, s := range d {
		for _, f := range s.Findings {
			require.True(t, f.Level != Problem || f.Remedy != "", f.What)
		}
	}
	t.Log(d)
	return d.String()
}

func failing(err error) cluster.DialFunc {
	return func(context.Context, string, string) (net.Conn, error) { return nil, err }
}

// answering is a server that answers the first message with a text, and hangs up.
func answering(text string) cluster.DialFunc {
	return func(context.Context, string, string) (net.Conn, error) {
		client, server := net.Pipe()
		go func() { // ends after its answer, or when the client closes
			defer server.Close()
			if _, err := server.Read(make([]byte, 1024)); err == nil && text != "" {
				_, _ = io.WriteString(server, text)
			}
		}()
		return client, nil
	}
}

func TestNetworkProblems(t *testing.T) {
	for want, dial := range map[string]cluster.DialFunc{
		"name doesn't exist":        failing(&net.DNSError{IsNotFound: true}),
		"can't be looked up":        failing(&net.DNSError{IsTemporary: true}),
		"Nothing listens":           failing(syscall.ECONNREFUSED),
		"There is no route":         failing(syscall.EHOSTUNREACH),
		"socket doesn't exist":      failing(syscall.ENOENT),
		"isn't trusted":             failing(&tls.CertificateVerificationError{Err: x509.UnknownAuthorityError{}}),
		"for another name":          failing(&tls.CertificateVerificationError{Err: x509.HostnameError{Certificate: new(x509.Certificate)}}),
		"isn't a PostgreSQL server": answering("HTTP/1.1 400 Bad Request\r\n\r\n"),
		"Check the port. Postgre":   answering("SSH-2.0-x\r\n"),
		"closes them":               answering(""),
		"firewalls": func(ctx context.Context, _, _ string) (net.Conn, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			require.Contains(t, diagnose(t, dial, "postgres://app@n1/db?sslmode=disable"), want)
		})
	}
}

func TestWindowsSocketErrors(t *testing.T) {
	for code, want := range map[syscall.Errno]string{
		10061: "Nothing listens",   // WSAECONNREFUSED
		10065: "There is no route", // WSAEHOSTUNREACH
		10051: "There is no route", // WSAENETUNREACH
		10013: "doesn't allow",     // WSAEACCES
	} {
		synctest.Test(t, func(t *testing.T) {
			require.Contains(t, diagnose(t, failing(code), "postgres://app@n1/db?sslmode=disable"), want)
		})
	}
}

func TestClusterProblems(t *testing.T) {
	for _, c := range []struct {
		want, params string
		fault        func(*simnode.Sim)
	}{
		{"Problems: 0. Warnings: 0.", "&max_conns_per_node=4", func(*simnode.Sim) {}},
		{"may open 200 connections, but", "&max_conns_per_node=200", func(*simnode.Sim) {}},
		{"(?s)can't be discovered.*Problems: 1", "&discover=sql&discover_query=select%20absent", func(*simnode.Sim) {}},
		{"(?s)anywriter fence install.*problem of the commit fence", "&commit_fence=table", func(*simnode.Sim) {}},
		{"(?s)says nothing.*2 of 3 nodes.*Problems: 1", "", func(s *simnode.Sim) { s.Node(2).Freeze() }},
		{"Reads can go to 3 of 3 nodes.\n.*If the program writes", "&read_from=any", func(s *simnode.Sim) {
			for _, n := range s.Nodes() {
				n.SetReadOnly()
			}
		}},
		{"Raise dial_timeout or connect_timeout", "&dial_timeout=100ms", func(s *simnode.Sim) {
			_, _ = s.SetLatency(simnode.AtClients(), simnode.AtNode(1), 100*time.Millisecond, 0)
		}},
		{"(?s)no majority.*No node takes writes", "", func(s *simnode.Sim) { s.Node(2).Kill(); s.Node(3).Kill() }},
	} {
		synctest.Test(t, func(t *testing.T) {
			sim, err := simnode.Start(t.Context(), simnode.Config{InMemory: true})
			require.NoError(t, err)
			defer sim.Close()
			c.fault(sim)
			time.Sleep(time.Second)
			require.Regexp(t, c.want, diagnose(t, sim.Dial, sim.DSN()+c.params))
		})
	}
}

// diagnoseWithStall examines three nodes. From some time on, the second sends nothing to its clients for a while.
func diagnoseWithStall(t *testing.T, from, length time.Duration) (text string) {
	synctest.Test(t, func(t *testing.T) {
		sim := drivertest.StartSim(t, simnode.Config{InMemory: true})
		_, err := sim.SetLatency(simnode.AtClients(), simnode.AtNode(2), time.Millisecond, 0)
		require.NoError(t, err)
		defer time.AfterFunc(from, func() {
			time.AfterFunc(length, sim.Partition([]simnode.Endpoint{simnode.AtClients()}, []simnode.Endpoint{simnode.AtNode(2)}))
		}).Stop()
		text = diagnose(t, sim.Dial, sim.DSN()+"&max_conns_per_node=4")
	})
	return text
}

// The examination takes about 0.85 s. The short stall makes a probe late, and the long one gets the node cut off.
func TestOneLateProbeIsNoProblem(t *testing.T) {
	step := time.Duration(longtest.Count(t, 100, 20, 3)) * time.Millisecond
	for _, length := range []time.Duration{390 * time.Millisecond, time.Second} {
		for from := time.Duration(0); from < 900*time.Millisecond; from += step {
			t.Run(fmt.Sprint(length, " from ", from), func(t *testing.T) {
				require.Regexp(t, "(?s)3 of 3 nodes.*Problems: 0. Warnings: 0.", diagnoseWithStall(t, from, length))
			})
		}
	}
}

func TestNodeThatStaysSilentIsAProblem(t *testing.T) {
	require.Regexp(t, "(?s)2 of 3 nodes.*Problems: 1", diagnoseWithStall(t, 400*time.Millisecond, time.Hour))
}

func TestNodesOfTwoClusters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sims := map[string]*simnode.Sim{}
		for i, addr := range []string{"a:5432", "b:5432"} {
			sim, err := simnode.Start(t.Context(), simnode.Config{Nodes: 1, InMemory: true, Seed: uint64(i)})
			require.NoError(t, err)
			defer sim.Close()
			sims[addr] = sim
		}
		dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
			if sims[addr] == nil {
				return nil, syscall.ECONNREFUSED
			}
			return sims[addr].Dial(ctx, network, sims[addr].Node(1).Addr())
		}
		require.Regexp(t, "(?s)different clusters.*node c:5432.*Nothing listens",
			diagnose(t, dial, "postgres://postgres@a:5432,b:5432,c:5432/postgres?sslmode=disable"))
	})
}
