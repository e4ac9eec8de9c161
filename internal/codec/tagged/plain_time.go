package tagged

import (
	"encoding/json"
	"fmt"
	"strings"
	"time"
)

// plainTime returns the content of $datetime or $time in ISO 8601, with the offset that its zone has.
func plainTime(content []byte) (string, error) {
	var text, zone string
	var fold int
	if json.Unmarshal(content, &[]any{&text, &fold, &zone}) != nil {
		return "", errDamaged
	}
	if zone != "" && strings.Contains(text, "T") { // Without a date, a zone has no offset.
		offset, err := offsetOf(text, zone, fold == 1)
		if err != nil {
			return "", err
		}
		text += time.Time{}.In(time.FixedZone("", offset)).Format("-07:00:00")
		text = strings.TrimSuffix(text, ":00")
	}
	if rest, isUTC := strings.CutSuffix(text, "+00:00"); isUTC {
		return rest + "Z", nil
	}
	return text, nil
}

// offsetOf returns the offset of a zone, in seconds, when its clocks show local. Where they repeat or skip that time,
// isLater chooses the offset after the change, as the attribute fold does in Python.
func offsetOf(local, zone string, isLater bool) (int, error) {
	wall, err := time.Parse("2006-01-02T15:04:05", local)
	if err != nil {
		return 0, errDamaged
	}
	location, err := time.LoadLocation(zone)
	if err != nil {
		return 0, fmt.Errorf("it has the time zone %.80q, which the gateway does not know", zone)
	}
	at := func(shift int) int {
		_, offset := wall.Add(time.Duration(shift) * time.Second).In(location).Zone()
		return offset
	}
	before, after := at(-secondsPerDay), at(secondsPerDay)
	fitsBefore, fitsAfter := at(-before) == before, at(-after) == after
	if fitsBefore != fitsAfter {
		isLater = fitsAfter
	}
	if isLater {
		return after, nil
	}
	return before, nil
}

const secondsPerDay = 24 * 60 * 60

// plainDuration returns the content of $timedelta in ISO 8601. As in pydantic, a year has 365 days.
func plainDuration(content []byte) (string, error) {
	var days, seconds, micros int64
	if json.Unmarshal(content, &[]any{&days, &seconds, &micros}) != nil {
		return "", errDamaged
	}
	text := "P"
	if seconds += days * secondsPerDay; seconds < 0 { // Only the days have a sign.
		text, seconds = "-P", -seconds
		if micros > 0 {
			seconds, micros = seconds-1, 1e6-micros
		}
	}
	unit := func(count int64, name string) string {
		if count == 0 {
			return ""
		}
		return fmt.Sprint(count, name)
	}
	days, seconds = seconds/secondsPerDay, seconds%secondsPerDay
	text += unit(days/365, "Y") + unit(days%365, "D")
	if days > 0 && seconds+micros == 0 {
		return text, nil
	}
	text += "T" + unit(seconds/3600, "H") + unit(seconds/60%60, "M")
	if seconds > 0 && seconds%60+micros == 0 {
		return text, nil
	}
	fraction := strings.TrimRight(fmt.Sprintf(".%06d", micros), ".0")
	return fmt.Sprint(text, seconds%60, fraction, "S"), nil
}
