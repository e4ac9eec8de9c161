package cron

import (
	"fmt"
	"path"
	"strings"
	"sync"
	"time"
)

// irregularWords are the words in the names of time zones that have no digit, and are not simply capitalized. Package
// time cannot list the zones.
const irregularWords = "ACT BajaNorte BajaSur CET CHAT ComodRivadavia DeNoronha DumontDUrville EET EST EasterIsland GB GMT " +
	"HST IN LHI MET MST McMurdo NSW NZ PRC ROC ROK SU UCT US UTC WET au es of"

// zones has each *time.Location that was loaded, by its name. One takes kilobytes, so schedules share it.
var zones sync.Map

// ZoneName returns the name of a time zone as the database spells it, or name itself if there is no such zone.
func ZoneName(name string) string {
	if zone, err := loadZone(name); err == nil {
		return zone.String()
	}
	return name
}

// loadZone returns the zone with that name, in any case.
func loadZone(name string) (*time.Location, error) {
	if zone := cachedZone(name); zone != nil {
		return zone, nil
	}
	if len(name) <= maxText && !strings.Contains(strings.ToLower(name), "local") { // Servers may differ in that.
		for _, spelling := range []string{respell(name), name} {
			if zone := cachedZone(spelling); zone != nil {
				return zone, nil
			}
			if zone, err := time.LoadLocation(spelling); err == nil {
				cacheZone(zone)
				return zone, nil
			}
		}
	}
	return nil, fmt.Errorf("unknown time zone %.60q; give a name like Europe/Berlin or UTC", name)
}

func cacheZone(zone *time.Location) {
	if name := zone.String(); name == path.Clean(name) { // The other paths of its file would fill the cache.
		zones.Store(name, zone)
	}
}

func cachedZone(name string) *time.Location {
	cached, _ := zones.Load(name)
	zone, _ := cached.(*time.Location)
	return zone
}

// respell gives each word of a name the case that it has in the names of zones.
func respell(name string) string {
	if i := strings.IndexAny(name, "/_-"); i >= 0 {
		return respell(name[:i]) + name[i:i+1] + respell(name[i+1:])
	}
	for word := range strings.FieldsSeq(irregularWords) {
		if strings.EqualFold(word, name) {
			return word
		}
	}
	if name == "" || strings.ContainsAny(name, "0123456789") {
		return strings.ToUpper(name)
	}
	return strings.ToUpper(name[:1]) + strings.ToLower(name[1:])
}
