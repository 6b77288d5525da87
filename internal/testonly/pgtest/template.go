package pgtest

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"time"
)

// template is a fresh data folder that is never started, only copied.
type template struct {
	bin   Binaries
	owner *account
	dir   string
	// watchdog is kept because a collected pipe would close itself. A cached template has none.
	watchdog *watchdog
}

// sharedTemplate finds or makes the template at the first call in this process.
// initdb takes about a second and a copy some milliseconds, so the test binaries of
// all packages share one template in the user's cache folder.
var sharedTemplate = sync.OnceValues(makeTemplate)

func makeTemplate() (*template, error) {
	bin, err := Find()
	if err != nil {
		return nil, err
	}
	owner, err := serverAccount()
	if err != nil {
		return nil, err
	}
	cached, err := cachePath(bin)
	if err != nil { // there is no cache folder
		return initTemplate(bin, owner)
	}
	if _, err := os.Stat(cached); err == nil {
		return &template{bin: bin, owner: owner, dir: cached}, nil
	}
	tmpl, err := initTemplate(bin, owner)
	if err == nil {
		_ = tmpl.saveAs(cached) // another process may have been first, or the folder is read-only
	}
	return tmpl, err
}

// cachePath returns where the template of these binaries is cached. The path changes
// when the server is replaced, or initdbOptions or the installed locales change.
func cachePath(bin Binaries) (string, error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	server, err := os.Stat(filepath.Join(bin.Dir, "postgres"))
	if err != nil {
		return "", err
	}
	locales, _ := exec.Command("locale", "-a").Output() // initdb makes collations of them, if it finds the command
	key := sha256.Sum256(fmt.Append(nil, bin, server.Size(), server.ModTime().UnixNano(), initdbOptions, locales))
	return filepath.Join(cache, "anywriter-pgtest", fmt.Sprintf("%d-%x", bin.Major, key[:8])), nil
}

// saveAs copies the template to dir, which appears complete or not at all.
func (t *template) saveAs(dir string) error {
	if err := os.MkdirAll(filepath.Dir(dir), 0o700); err != nil {
		return err
	}
	partial, err := os.MkdirTemp(filepath.Dir(dir), "partial-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(partial)
	data := filepath.Join(partial, "data")
	if err := t.copyTo(data); err != nil {
		return err
	}
	return os.Rename(data, dir)
}

// initdbOptions set WAL segments to 1 MB instead of 16, which makes each copy a third smaller.
const initdbOptions = "--username=postgres --auth=trust --locale=C --encoding=UTF8 --no-sync --wal-segsize=1"

// initTemplate runs initdb in a temporary folder, which the watchdog removes when the
// process ends.
func initTemplate(bin Binaries, owner *account) (*template, error) {
	root, err := makeRoot(owner)
	if err != nil {
		return nil, err
	}
	dog, err := startWatchdog(root)
	if err != nil {
		return nil, errors.Join(err, os.RemoveAll(root))
	}
	dir := filepath.Join(root, "data")
	if err := initdb(bin, owner, dir); err != nil {
		return nil, err
	}
	return &template{bin: bin, owner: owner, dir: dir, watchdog: dog}, nil
}

// initdb makes a data folder with a system identifier of its own.
func initdb(bin Binaries, owner *account, dir string) error {
	// A minute is some fifty times what initdb takes on an idle machine.
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, filepath.Join(bin.Dir, "initdb"), append(strings.Fields(initdbOptions), "--pgdata="+dir)...)
	cmd.Env = serverEnv()
	cmd.Dir = filepath.Dir(dir)
	owner.apply(cmd)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("initdb: %w: %s", err, tail(string(out)))
	}
	return nil
}

// makeRoot makes a private folder that belongs to the server's account. Its
// path is short because a unix socket's path may have 107 bytes at most.
func makeRoot(owner *account) (string, error) {
	root, err := os.MkdirTemp("", "awpg-")
	if err != nil {
		return "", err
	}
	if err := owner.own(root); err != nil {
		return "", errors.Join(err, os.RemoveAll(root))
	}
	return root, nil
}

// copyTo copies the template's files to dst, which must not exist.
func (t *template) copyTo(dst string) error {
	return filepath.WalkDir(t.dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		rel, err := filepath.Rel(t.dir, path)
		if err != nil {
			return err
		}
		target := filepath.Join(dst, rel)
		if entry.IsDir() {
			err = os.Mkdir(target, 0o700) // the server refuses a folder that others may read
		} else {
			err = copyFile(target, path)
		}
		if err != nil {
			return err
		}
		return t.owner.own(target)
	})
}

func copyFile(dst, src string) (err error) {
	in, err := os.Open(src)
	if err != nil {
		return err
	}
	defer in.Close()
	out, err := os.OpenFile(dst, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, out.Close()) }()
	_, err = io.Copy(out, in)
	return err
}

// serverEnv is the environment of every program started here: none of the
// caller's PG* variables, which would change what the server or initdb does.
func serverEnv() []string {
	return []string{"PATH=" + os.Getenv("PATH"), "LC_ALL=C", "TZ=UTC", "PGTZ=UTC"}
}

// tail returns the last lines of a program's output for an error message.
func tail(out string) string {
	const limit = 2000 // bytes: some twenty lines of a server's log
	if len(out) > limit {
		return "…" + out[len(out)-limit:]
	}
	return out
}
