package datetime

import (
	"slices"
	"strings"
	"sync"
	"time"
	_ "time/tzdata" // 400 kB, for machines without zone files

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
)

// FindZone returns the zone of the tz database with a name, whose capitals don't matter, or nil.
// The zone's String has the usual capitals. The machine's zone files come before the embedded ones.
func FindZone(name string) *time.Location {
	const maxNameLength = 255 // PostgreSQL's TZ_STRLEN_MAX
	if name == "" || len(name) > maxNameLength {
		return nil
	}
	zone, ok := loadedZones.get(name)
	if !ok {
		zone = readZone(name)
		loadedZones.put(name, zone)
	}
	return zone
}

// loadedZones serves all clusters of the process: time.LoadLocation reads a file at each call.
var loadedZones zoneCache

// zoneCache has the results of readZone, also nil, by the name as it was written. It is safe for
// concurrent use.
type zoneCache struct {
	mu    sync.RWMutex
	zones map[string]*time.Location
}

// maxCachedZones holds each of the 600 zones in three spellings, in a few megabytes. A full cache
// starts again, so made-up names can't keep real ones out.
const maxCachedZones = 2048

func (c *zoneCache) get(name string) (*time.Location, bool) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	zone, ok := c.zones[name]
	return zone, ok
}

func (c *zoneCache) put(name string, zone *time.Location) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.zones == nil || len(c.zones) >= maxCachedZones {
		c.zones = map[string]*time.Location{}
	}
	c.zones[strings.Clone(name)] = zone // the name may be a part of a long text
}

// readZone is FindZone without the cache.
func readZone(name string) *time.Location {
	// The machine's files may have zones that are newer than the list.
	spellings := []string{strings.Clone(name), titled(name), strings.ToUpper(name)}
	listed := pgdata.Zones()
	if i := slices.IndexFunc(listed, func(zone string) bool { return strings.EqualFold(zone, name) }); i >= 0 {
		spellings = listed[i : i+1]
	}
	for _, spelling := range spellings {
		if zone, err := time.LoadLocation(spelling); err == nil && zone != time.Local {
			return zone
		}
	}
	return nil
}

// titled begins each word of a zone's name with a capital, as in America/New_York.
func titled(name string) string {
	out := []byte(strings.ToLower(name))
	for i, c := range out {
		first := i == 0 || out[i-1] == '/' || out[i-1] == '_' || out[i-1] == '-'
		if first && c >= 'a' && c <= 'z' {
			out[i] = c - 'a' + 'A'
		}
	}
	return string(out)
}

// abbreviationUse is a period in which a zone had an abbreviation.
type abbreviationUse struct {
	start  time.Time // zero: from the beginning
	offset int       // seconds east of UTC
}

// abbreviationUses lists the periods of each of changingZones, the latest first. Its keys are in capitals.
var abbreviationUses = sync.OnceValue(func() map[string][]abbreviationUse {
	uses := map[string][]abbreviationUse{}
	for abbrev, name := range changingZones {
		if zone := FindZone(name); zone != nil {
			uses[strings.ToUpper(abbrev)] = usesIn(zone, strings.ToUpper(abbrev))
		}
	}
	return uses
})

// usesIn lists the periods in which a zone had an abbreviation, the latest first.
func usesIn(zone *time.Location, abbrev string) (uses []abbreviationUse) {
	lastChange := time.Date(2038, time.January, 1, 0, 0, 0, 0, time.UTC) // later ones only repeat a rule
	for at := lastChange; ; {
		start, _ := at.In(zone).ZoneBounds()
		if shown, offset := at.In(zone).Zone(); shown == abbrev {
			uses = append(uses, abbreviationUse{start, offset})
		}
		if start.IsZero() {
			return uses
		}
		at = start.Add(-time.Second)
	}
}

// abbreviatedAt is the offset that an abbreviation had in its zone at an instant: that of
// the last use of it before, or of its first use, or else the zone's own at that local time, which
// in an hour that comes twice is the later one, as in PostgreSQL.
func abbreviatedAt(at time.Time, abbrev string, zone *time.Location) int {
	var uses []abbreviationUse
	if zone.String() == changingZones[strings.ToLower(abbrev)] {
		uses = abbreviationUses()[abbrev]
	} else { // the session's zone
		uses = usesIn(zone, abbrev)
	}
	for i, use := range uses {
		if !use.start.After(at) || i == len(uses)-1 {
			return use.offset
		}
	}
	_, east := at.In(zone).Zone()
	_, own := resolveLocal(at.UTC().Add(time.Duration(east)*time.Second), zone).In(zone).Zone()
	return own
}
