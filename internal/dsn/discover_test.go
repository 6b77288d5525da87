package dsn

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestAddressesOfAnotherProgram(t *testing.T) {
	for name, want := range map[string]string{
		"host=a port=1 password='x host=secret' keepalives=1 sslcert=/none": "a:1",
		"postgresql://u:secret@a:1,[::1]/db?replication=database":           "a:1 [::1]:5432",
		"host=a,b port=1":           "a:1 b:1",
		"host=a hostaddr=192.0.2.1": "192.0.2.1:5432",
		"host=/run port=1":          "",
		"service=a":                 "",
		"host=a password='secret":   "",
	} {
		assert.Equal(t, want, strings.Join(Addresses(name), " "), name)
	}
}
