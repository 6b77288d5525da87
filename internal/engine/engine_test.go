package engine

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestDetect(t *testing.T) {
	for _, c := range []struct {
		reported map[string]string
		host     string
		want     string
	}{
		{map[string]string{"server_version": "15.18 (Debian 15.18-0+deb12u1)"}, "n1", "postgres"},
		{map[string]string{"server_version": "15.0", "simnode.version": "1"}, "n1", "simnode"},
		{map[string]string{"server_version": "13.0.0", "crdb_version": "CockroachDB CCL v24.3.0"}, "n1", "cockroachdb"},
		{map[string]string{"server_version": "15.12-YB-2025.1.0.0-b0"}, "n1", "yugabyte"},
		{map[string]string{"server_version": "16.9"}, "abc.dsql.us-east-1.on.aws", "dsql"},
		{map[string]string{"server_version": "16.9"}, "abc.dsql-fnh4.us-east-1.on.aws.", "dsql"},
		{map[string]string{"server_version": "16.9"}, "dsql.us-east-1.on.aws", "postgres"},
		{map[string]string{"server_version": "16.9"}, "dsql.example.com", "postgres"},
		{map[string]string{"server_version": "16.9"}, "abc.dsql.us-east-1.on.aws.example.com", "postgres"},
		{nil, "n1", "unknown"},
	} {
		got := Detect(func(name string) string { return c.reported[name] }, c.host)
		require.Equal(t, c.want, got.String(), "%v %s", c.reported, c.host)
	}
}

func TestExpect(t *testing.T) {
	require.Equal(t, "dsql", Expect("abc.dsql.us-east-1.on.aws").Name)
	require.Equal(t, "unknown", Expect("n1").String())
}

// A server that ends sessions by their age finds none that old, with the fifth of the
// lifetime that is added by chance.
func TestConnLifetime(t *testing.T) {
	require.Equal(t, time.Hour, postgres().ConnLifetime(time.Hour))
	require.Equal(t, 45*time.Minute, dsql().ConnLifetime(time.Hour))
	require.Equal(t, time.Minute, dsql().ConnLifetime(time.Minute))
	for _, p := range All() {
		if life := p.ConnLifetime(24 * time.Hour); p.SessionLife > 0 {
			require.Less(t, life+life/5, p.SessionLife, "%v", p)
		}
	}
}

func TestRefine(t *testing.T) {
	for extensions, want := range map[string]string{
		"": "postgres", "bdr": "pgd", "spock": "spock", "pglogical": "pglogical",
		"pglogical,bdr": "pgd", "bdrx": "postgres",
	} {
		require.Equal(t, want, postgres().Refine(extensions).Name, extensions)
	}
	require.Equal(t, "simnode", simnode().Refine("bdr").Name, "only PostgreSQL is refined")
}

func TestByName(t *testing.T) {
	for _, p := range All() {
		got, ok := ByName(p.Name)
		require.True(t, ok)
		require.Equal(t, p, got)
	}
	for _, name := range []string{"", "auto", "mesh", "independent", "oracle"} {
		_, ok := ByName(name)
		require.False(t, ok, name)
	}
}

// TestProfilesAreWhole holds what every profile needs to be used.
func TestProfilesAreWhole(t *testing.T) {
	for _, p := range append(All(), Unknown()) {
		require.NotEmpty(t, p.Probe, p)
		require.NotEmpty(t, p.Reset, p)
		require.Equal(t, p.AfterReset != "", strings.Contains(strings.ToLower(p.Reset), "discard all"), "%v: it drops the statement cache's statements", p)
		require.NotContains(t, strings.ToLower(p.Reset), "deallocate", p)
		require.NotEmpty(t, p.Fence.Why, p)
		require.NotEmpty(t, p.Causality.Why, p)
		require.Equal(t, p.Quorum, p.SessionCheck != "", p)
		if p.Name == "" {
			continue
		}
		require.Equal(t, p.Name == "synchronous", len(p.Sources) == 0, "%v: only the user can be the source of a declaration", p)
		require.False(t, p.Timeline != "" && p.Identity == "", "%v: timelines are compared among those of one system", p)
		if p.Identity != "" {
			require.Empty(t, p.ClusterParameter+p.NodeParameter, "%v: asked or told, not both", p)
		}
	}
	for _, name := range []string{"pgd", "spock", "pglogical", "pgactive"} {
		p, _ := ByName(name)
		require.False(t, p.Fence.Valid, "%s commits before the others know", name)
		require.False(t, p.Causality.Valid, name)
	}
	require.False(t, Unknown().Fence.Valid)
}

func TestExpectLogin(t *testing.T) {
	for _, c := range []struct{ host, key, value, want string }{
		{host: "vpce-0a1b-c2d3.dsql-fnh4.us-east-1.vpce.amazonaws.com", want: "dsql"},
		{host: "VPCE-0a1b-c2d3-us-east-1a.dsql-fnh4.us-east-1.vpce.amazonaws.com.", want: "dsql"},
		{host: "vpce-0a1b-c2d3.vpce-svc-4e5f.us-east-1.vpce.amazonaws.com"},
		{host: "vpce-0a1b-c2d3.dsql-fnh4.us-east-1.vpce.amazonaws.com.example.com"},
		{host: "db.dsql-test.us-east-1.rds.amazonaws.com"},
		{"tunnel", "amzn-cluster-id", "abc", "dsql"},
		{"tunnel", "options", "-c amzn-cluster-id=abc", "dsql"},
		{"tunnel", "options", "-c timezone=UTC -camzn-cluster-id=abc", "dsql"},
		{"tunnel", "options", "--amzn-cluster-id=abc", "dsql"},
		{"tunnel", "options", "-c application_name=amzn-cluster-id=abc", ""},
		{"tunnel", "application_name", "-c amzn-cluster-id=abc", ""},
	} {
		require.Equal(t, c.want, ExpectLogin(c.host, map[string]string{c.key: c.value}).Name, "%v", c)
	}
}
