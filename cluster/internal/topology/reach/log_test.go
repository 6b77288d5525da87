package reach

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"math/big"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

// TestCheckIsQuiet: a server with TLS answers checks, and has nothing to say of them in
// its log.
func TestCheckIsQuiet(t *testing.T) {
	s := pgtest.Start(t, pgtest.Options{})
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.NoError(t, err)
	der, err := x509.CreateCertificate(rand.Reader,
		&x509.Certificate{SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(time.Hour)},
		&x509.Certificate{SerialNumber: big.NewInt(1)}, &private.PublicKey, private)
	require.NoError(t, err)
	secret, err := x509.MarshalECPrivateKey(private)
	require.NoError(t, err)
	// The server's account reads what the server itself has written.
	conn, err := pgconn.Connect(t.Context(), s.DSN())
	require.NoError(t, err)
	write := func(name, kind string, der []byte) {
		text := strings.ReplaceAll(strings.TrimSpace(string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))), "\n", "\\n")
		_, err := conn.Exec(t.Context(), "copy (select unnest(string_to_array(E'"+text+"', E'\\n'))) to program 'umask 077; cat > "+name+"'").ReadAll()
		require.NoError(t, err)
	}
	write("server.crt", "CERTIFICATE", der)
	write("server.key", "EC PRIVATE KEY", secret)
	require.NoError(t, conn.Close(t.Context()))
	require.NoError(t, s.Set("ssl", "on"))
	for _, mode := range []string{"disable", "require"} {
		config, err := pgconn.ParseConfig(strings.Replace(s.DSN(), "sslmode=disable", "sslmode="+mode, 1))
		require.NoError(t, err)
		require.NoError(t, CheckAlive(t.Context(), config))
	}
	rude, err := net.Dial("tcp", s.Addr()) // the control: what is missing above would be found
	require.NoError(t, err)
	_, err = rude.Write(sslRequest)
	require.NoError(t, err)
	_, err = rude.Read(make([]byte, 1))
	require.NoError(t, err)
	require.NoError(t, rude.Close())
	const complaint = "could not accept SSL connection"
	require.Eventually(t, func() bool { return strings.Contains(s.Log(), complaint) }, 20*time.Second, 10*time.Millisecond)
	require.Equal(t, 1, strings.Count(s.Log(), complaint))
}
