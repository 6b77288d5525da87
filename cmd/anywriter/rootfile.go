package main

import (
	"errors"
	"fmt"
	"net/url"
	"os"
	"strings"

	"github.com/anywriter/anywriter/cmd/anywriter/internal/child"
	"github.com/anywriter/anywriter/simnode"
)

// rootFile is the path of a temporary file with the certificate authority of --dsql. It is empty
// without that flag.
type rootFile string

// writeRootFile writes the file if dsql is set. The caller removes it.
func writeRootFile(dsql bool) (rootFile, error) {
	if !dsql {
		return "", nil
	}
	// Node reads only one file of further authorities, so this one takes in the user's.
	others, _ := os.ReadFile(os.Getenv(child.NodeRootsVariable)) // mostly there is none
	file, err := os.CreateTemp("", "anywriter-ca-*.pem")
	if err != nil {
		return "", fmt.Errorf("writing the certificate authority: %w", err)
	}
	_, err = file.Write(append(simnode.RootCertificate(), others...))
	if err = errors.Join(err, file.Close()); err != nil {
		rootFile(file.Name()).remove()
		return "", fmt.Errorf("writing the certificate authority: %w", err)
	}
	return rootFile(file.Name()), nil
}

func (f rootFile) remove() {
	if f != "" {
		_ = os.Remove(string(f)) // the command may have emptied the folder
	}
}

// verified returns a URL of the simulator whose client verifies the certificate.
func (f rootFile) verified(server string) string {
	if f == "" {
		return server
	}
	// libpq doesn't read + as a space.
	path := strings.NewReplacer("+", "%20", "%2F", "/").Replace(url.QueryEscape(string(f)))
	address, _, _ := strings.Cut(server, "?")
	return address + "?sslmode=verify-full&sslrootcert=" + path
}
