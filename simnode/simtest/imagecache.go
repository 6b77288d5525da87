package simtest

import (
	"bytes"
	"crypto/sha256"
	"encoding/gob"
	"fmt"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"github.com/anywriter/anywriter/internal/friend"
	"github.com/anywriter/anywriter/internal/simsupport/diskcache"
	"github.com/anywriter/anywriter/internal/simsupport/migration"
	"github.com/anywriter/anywriter/simnode"
)

// cacheVariable is "off", or names the folder of the images.
const cacheVariable = "ANYWRITER_SCHEMA_CACHE"

const (
	// maxCacheBytes holds some hundred schemas of a few hundred tables.
	maxCacheBytes = 256 << 20
	// clockLifetime is for an image whose build has read the clock. It covers the binaries of one go test, and
	// leaves rows that were seeded with now() as recent as those of a long test run.
	clockLifetime = 10 * time.Minute
)

const ownModule = "github.com/anywriter/anywriter"

// imageModules are the dependencies whose code takes part in a build. The program's go.mod may choose other
// versions than ours. Its remaining modules aren't in the key, because each test binary has other ones.
var imageModules = []string{
	"github.com/blevesearch/snowballstem", "github.com/cockroachdb/apd/v3", "github.com/jackc/pgx/v5",
	"github.com/pganalyze/pg_query_go/v6", "github.com/tidwall/btree", "github.com/wasilibs/go-pgquery",
	"golang.org/x/text", "google.golang.org/protobuf",
}

// imageCache keeps the images of SQL files for other processes. Nil keeps nothing.
//
// The system's database of time zones isn't in the key. After its update, delete the folder if a seeded time
// depends on a rule that has changed.
type imageCache struct {
	folder diskcache.Folder
	// code identifies the simulator; see identifyCode.
	code string
}

// openImageCache returns the cache that the environment asks for, or nil. info may be nil. The only error is
// a wrong value of cacheVariable.
func openImageCache(info *debug.BuildInfo) (*imageCache, error) {
	path := os.Getenv(cacheVariable)
	switch {
	case path == "off":
		return nil, nil
	case path == "":
		user, err := os.UserCacheDir()
		if err != nil {
			return nil, nil
		}
		path = filepath.Join(user, "anywriter", "schemas")
	case !filepath.IsAbs(path):
		return nil, fmt.Errorf("%s is %q: want off, or the absolute path of a folder", cacheVariable, path)
	}
	code, known := identifyCode(info)
	if !known || os.Getenv("PGSERVICE") != "" { // a service's file may have settings for the loader's sessions
		return nil, nil
	}
	return &imageCache{diskcache.Folder{Path: path, MaxBytes: maxCacheBytes}, code}, nil
}

// identifyCode returns a text that differs if the simulator's code may differ. known is false if a module has no
// checksum, as in a checkout, a workspace, a vendor folder, or after a replacement by a folder.
func identifyCode(info *debug.BuildInfo) (code string, known bool) {
	if info == nil {
		return "", false
	}
	parts := []string{info.GoVersion}
	for _, module := range info.Deps {
		if module.Path != ownModule && !slices.Contains(imageModules, module.Path) {
			continue
		}
		known = known || module.Path == ownModule
		if module.Replace != nil {
			module = module.Replace
		}
		if module.Sum == "" {
			return "", false
		}
		parts = append(parts, module.Path, module.Sum)
	}
	for _, setting := range info.Settings {
		if setting.Key == "-tags" || strings.HasPrefix(setting.Key, "GO") || setting.Key == "CGO_ENABLED" {
			parts = append(parts, setting.Key, setting.Value)
		}
	}
	return fmt.Sprintf("%q", parts), known
}

// key covers the code, the files, the options, and variables such as PGTZ and PGOPTIONS, which the loader's
// connections obey.
func (c *imageCache) key(plan *migration.Plan, where target) diskcache.Key {
	variables := slices.DeleteFunc(os.Environ(), func(v string) bool { return !strings.HasPrefix(v, "PG") })
	slices.Sort(variables)
	h := sha256.New()
	fmt.Fprintf(h, "%s %q %#v %x", c.code, variables, where, digest(plan))
	return diskcache.Key(h.Sum(nil))
}

// get returns the kept image of a plan, or calls build and keeps its result. It must run in real time.
func (c *imageCache) get(plan *migration.Plan, where target, build func() (built, error)) (result built, err error) {
	if c == nil || where.server != nil {
		return build()
	}
	use := func(data []byte) error {
		result, err = decodeBuilt(data)
		return err
	}
	c.folder.Load(c.key(plan, where), use, func() (entry diskcache.Entry) {
		if result, err = build(); err != nil {
			return entry
		}
		if result.readClock && !where.virtualTime { // virtual time begins on the same date in each run
			entry.Lifetime = clockLifetime
		}
		entry.Data = encodeBuilt(result)
		return entry
	})
	return result, err
}

// encodedBuilt is the byte form of a built with an image.
type encodedBuilt struct {
	Image             []byte
	ClockEnd          time.Time
	Missing, Warnings []string
}

// encodeBuilt returns nil if the image can't be encoded.
func encodeBuilt(b built) []byte {
	image, err := friend.Of((*simnode.Sim)(nil)).EncodeImage(b.image)
	var out bytes.Buffer
	if err != nil || gob.NewEncoder(&out).Encode(encodedBuilt{image, b.clockEnd, b.missing, b.warnings}) != nil {
		return nil
	}
	return out.Bytes()
}

func decodeBuilt(data []byte) (built, error) {
	var e encodedBuilt
	if err := gob.NewDecoder(bytes.NewReader(data)).Decode(&e); err != nil {
		return built{}, err
	}
	image, err := friend.Of((*simnode.Sim)(nil)).DecodeImage(e.Image)
	return built{image: image, clockEnd: e.ClockEnd, missing: e.Missing, warnings: e.Warnings}, err
}
