package datetime

import (
	"errors"
	"strings"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/value/interval"
)

// word reads a word. Abbreviations of zones come before everything else.
func (r *clockReading) word(f interval.Field, rest []interval.Field) (given, error) {
	if r.env.usesAbbreviation(f.Text) {
		r.abbrev, r.zone = strings.ToUpper(f.Text), r.env.Location
		return givenZone, nil
	}
	if seconds, ok := fixedZones[f.Text]; ok {
		r.offset = seconds
		return givenZone, nil
	}
	if name, ok := changingZones[f.Text]; ok {
		r.abbrev = strings.ToUpper(f.Text)
		return givenZone, r.namedZone(name)
	}
	word := interval.WordNamed(f.Text)
	switch word.Kind {
	case interval.WordIgnored:
		return 0, nil
	case interval.WordMonth:
		said := givenMonth
		// "8 Jan": what was taken for the month is the day.
		if r.given&givenMonth != 0 && !r.monthToo && r.given&givenDay == 0 && r.month >= 1 && r.month <= 31 {
			r.day, said = r.month, givenDay
		}
		r.month, r.monthToo = word.Value, true
		return said, nil
	case interval.WordWeekday:
		return givenWeekday, nil
	case interval.WordMeridiem:
		r.afternoon = word.Value
		return givenMeridiem, nil
	case interval.WordEra:
		r.bc = word.Value == 1
		return givenEra, nil
	case interval.WordShift:
		r.offset += word.Value
		return givenShift, nil
	case interval.WordLabel:
		r.label = map[string]string{"jd": "j", "julian": "j"}[f.Text]
		if r.label == "" {
			r.label = f.Text
		}
		return 0, nil
	case interval.WordThen:
		if r.kind != kindTime && r.kind != kindTimetz && r.given&givenDate != givenDate || len(rest) == 0 ||
			rest[0].Kind != interval.FieldNumber && rest[0].Kind != interval.FieldTime && rest[0].Kind != interval.FieldDate {
			return 0, r.invalid()
		}
		r.label = "t"
		return 0, nil
	case interval.WordSpecial:
		return r.specialWord(f.Text), nil
	default:
		loc, err := loadZone(f.Raw)
		if err != nil {
			return 0, r.invalid()
		}
		r.zone = loc
		return givenZone, nil
	}
}

// specialWord reads a word that stands for a date or a time.
func (r *clockReading) specialWord(word string) given {
	now := r.env.Now.In(r.loc)
	if r.env.Now.IsZero() {
		now = time.Unix(0, 0).In(r.loc)
	}
	days := map[string]int{"yesterday": -1, "tomorrow": 1}[word]
	switch word {
	case "allballs":
		r.offset = 0
		return givenTime | givenZone
	case "now":
		r.hour, r.minute, r.second = now.Clock()
		r.micros = now.Nanosecond() / 1000
		_, r.offset = now.Zone()
	case "today", "yesterday", "tomorrow":
	default:
		r.special = word
		return givenDate | givenTime | givenZone
	}
	r.env.ClockUse.Note()
	date := time.Date(now.Year(), now.Month(), now.Day()+days, 0, 0, 0, 0, time.UTC)
	r.year, r.month, r.day = date.Year(), int(date.Month()), date.Day()
	if word == "now" {
		return givenDate | givenTime | givenZone
	}
	return givenDate
}

// namedZone takes a zone's name, or POSIX's form such as UTC+3, which counts west.
func (r *clockReading) namedZone(name string) error {
	loc, err := loadZone(name)
	if err != nil {
		return unknownZone(strings.ToLower(name))
	}
	r.zone = loc
	return nil
}

// loadZone finds a zone by its name, whose capitals don't matter.
func loadZone(name string) (*time.Location, error) {
	if name == "" {
		return nil, errors.New("datetime: a zone without a name")
	}
	if letters := interval.Run(name, interval.IsLetter); letters < len(name) && name[letters] != '/' {
		west, rest := &clockReading{text: name}, name[letters:]
		if isDigit(rest[0]) {
			rest = "+" + rest
		}
		if len(rest) > 1 && west.zoneOffset(rest) == nil {
			return time.FixedZone(name[:letters], -west.offset), nil
		}
	}
	if zone := FindZone(name); zone != nil {
		return zone, nil
	}
	if zone, ok := parsePOSIXZone(name); ok && !zone.hasDaylightTime {
		return time.FixedZone(zone.abbreviation, -zone.secondsWest), nil
	}
	return nil, errors.New("datetime: no zone has this name")
}

// unknownZone returns the error for a name that loadZone doesn't find.
func unknownZone(name string) error {
	if err := RefuseDaylightRules(name); err != nil {
		return err
	}
	return sqlerr.New("22023", "time zone \"%s\" not recognized", name)
}

// usesAbbreviation reports whether a word in small letters is an abbreviation of the session's zone, which comes
// before the general ones since version 18: IST is India's time in Asia/Kolkata, and elsewhere Israel's.
func (e Env) usesAbbreviation(word string) bool {
	notLetter := func(r rune) bool { return r < 'a' || r > 'z' }
	if e.Version < 18 || e.Location == time.UTC || len(word) < 3 || word == "utc" || strings.ContainsFunc(word, notLetter) {
		return false
	}
	return usesIn(e.Location, strings.ToUpper(word)) != nil
}

// IsAbbreviation reports whether a word is the abbreviation of a zone, such as PDT, and not its name.
func (e Env) IsAbbreviation(word string) bool {
	word = strings.ToLower(word)
	_, isFixed := fixedZones[word]
	_, isChanging := changingZones[word]
	return isFixed || isChanging || e.usesAbbreviation(word)
}

// zoneNamed finds what AT TIME ZONE takes: an abbreviation or a name. abbrev is set if the
// zone only explains it.
func (e Env) zoneNamed(name string) (zone *time.Location, abbrev string, err error) {
	low := strings.ToLower(name)
	if e.usesAbbreviation(low) {
		return e.Location, strings.ToUpper(name), nil
	}
	if seconds, ok := fixedZones[low]; ok {
		return time.FixedZone(name, seconds), "", nil
	}
	if explained, ok := changingZones[low]; ok {
		zone, err := loadZone(explained)
		return zone, strings.ToUpper(name), err
	}
	zone, err = loadZone(name)
	if err != nil {
		err = unknownZone(name)
	}
	return zone, "", err
}

// ShiftInZone is ShiftTime for an instant, with the days and months of a named zone.
func (e Env) ShiftInZone(t time.Time, by interval.Interval, sign int, name string) (any, error) {
	zone, _, err := e.zoneNamed(name)
	if err != nil {
		return nil, err
	}
	return ShiftTime(t, by, sign, zone)
}

// AtZone gives what a clock in a zone shows at t, as AT TIME ZONE does.
func (e Env) AtZone(t time.Time, name string) (any, error) {
	zone, abbrev, err := e.zoneNamed(name)
	if err != nil {
		return nil, err
	}
	if abbrev != "" && IsInfinite(t) == 0 {
		zone = time.FixedZone(abbrev, abbreviatedAt(t, abbrev, zone))
	}
	shown, err := TimestampOf(t, zone)
	if err != nil {
		return nil, err
	}
	return shown, nil
}

// FromZone gives the time at which a clock in a zone shows t, as AT TIME ZONE does.
func (e Env) FromZone(t Timestamp, name string) (any, error) {
	zone, abbrev, err := e.zoneNamed(name)
	if err != nil {
		return nil, err
	}
	if abbrev != "" && !t.IsInfinite() {
		zone = time.FixedZone(abbrev, abbreviated(t.Wall(), abbrev, zone))
	}
	at, err := t.Time(zone)
	if err != nil {
		return nil, err
	}
	return at, nil
}

// abbreviated is abbreviatedAt for a local time.
func abbreviated(naive time.Time, abbrev string, zone *time.Location) int {
	return abbreviatedAt(resolveLocal(naive, zone), abbrev, zone)
}
