package cron

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
)

// typoIn returns an error if text, which can be parsed, would probably tick at other times than its author has meant.
func typoIn(text string) error {
	if hasWildcardRange(text) {
		return errors.New(`a range cannot begin with a wildcard, and a step is written like "*/5"`)
	}
	// One field too many turns the minutes into seconds, the hours into minutes, and so on. Five fields cannot be shifted.
	parts := strings.Fields(text)
	if len(parts) != 6 {
		return nil
	}
	if line := strings.Join(parts, " "); strings.Contains(line, ", ") || strings.Contains(line, " ,") {
		return errors.New("it has a space next to a comma, and of six fields the first has the seconds")
	}
	// The two day fields of a shifted line stand in the places of the hour and the month.
	if strings.Contains(parts[2]+parts[4], "?") {
		return errors.New(`the hour and the month cannot be "?", and of six fields the first has the seconds`)
	}
	return nil
}

func hasWildcardRange(text string) bool {
	return strings.Contains(text, "*-") || strings.Contains(text, "?-")
}

// adviceFor says what the author of text, which is refused, has probably meant. It suggests only valid expressions.
func adviceFor(text string) string {
	if len(text) <= maxText {
		for _, guess := range []func([]string) (string, string){withoutStraySpace, withComma, withoutZone, withoutYear, withoutCommand} {
			if meant, advice := guess(strings.Fields(text)); isValid(meant) {
				return fmt.Sprintf("%s %q", advice, meant)
			}
		}
	}
	return `give one like "30 3 * * mon-fri", "@daily" or "@every 10m"`
}

func isValid(text string) bool {
	var e Expr
	return e.read(text) == nil && e.checkNew(text) == nil
}

// Programs that parse no wrong expression do not pay for these patterns.
var (
	straySpace = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(` ?([-,/#]) ?| ([lL])$`) })
	years      = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^\d{4}([-,/]\d+)*$`) })
	dayNumber  = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`[/#]?\d+`) })
)

// withoutStraySpace joins the parts of a field that has a space in it. Like the other guesses, it returns the expression
// that was meant, or "", and the words that introduce it.
func withoutStraySpace(parts []string) (meant, advice string) {
	meant = straySpace().ReplaceAllString(strings.Join(parts, " "), "$1$2")
	if strings.Contains(meant, ",*") { // Nobody lists a wildcard, so the comma is stray, and not the space.
		return "", ""
	}
	return meant, "a space ends a field, so you probably mean"
}

// withComma joins the days of the week that end a line, as in "0 9 * * mon fri".
func withComma(parts []string) (meant, advice string) {
	for _, n := range []int{4, 5} {
		if len(parts) > n+1 && !strings.ContainsAny(strings.Join(parts[n:], ""), "*?0123456789") {
			return strings.Join(parts[:n], " ") + " " + strings.Join(parts[n:], ","), "a list needs commas, so you probably mean"
		}
	}
	return "", ""
}

// withoutZone removes a prefix like CRON_TZ=Europe/Berlin.
func withoutZone(parts []string) (meant, advice string) {
	if len(parts) == 0 {
		return "", ""
	}
	zone, hasZone := strings.CutPrefix(strings.TrimPrefix(parts[0], "CRON_"), "TZ=")
	if !hasZone {
		return "", ""
	}
	return strings.Join(parts[1:], " "), fmt.Sprintf("set the time zone to %.40q, and write only", zone)
}

// withoutYear removes the last field of Quartz, which has seven, or of Amazon EventBridge, which has six and no seconds.
func withoutYear(parts []string) (meant, advice string) {
	parts = strings.Fields(strings.TrimSuffix(strings.TrimPrefix(strings.Join(parts, " "), "cron("), ")")) // As EventBridge writes it.
	if len(parts) != 6 && len(parts) != 7 {
		return "", ""
	}
	year, rest := parts[len(parts)-1], slices.Clone(parts[:len(parts)-1])
	date, weekday := rest[len(rest)-3], &rest[len(rest)-1]
	isQuartz := date == "?" || *weekday == "?" // Both systems require that.
	// In six fields, a last "*" is more likely a day, unless the field before it looks like one.
	isYearLast := isQuartz || len(parts) == 7 || *weekday != "*"
	isEveryYear := year == "*" && isYearLast
	if !isEveryYear && !years().MatchString(year) {
		return "", ""
	}
	if isQuartz {
		*weekday = dayNumber().ReplaceAllStringFunc(*weekday, nameQuartzDay)
	}
	if isEveryYear {
		return strings.Join(rest, " "), "there is no field for the year, so you probably mean"
	}
	return strings.Join(rest, " "), "there is no field for the year; for every year, write"
}

// nameQuartzDay returns the name for a day of Quartz, where 1 is Sunday and not Monday. Any other text stays as it is.
func nameQuartzDay(number string) string {
	if len(number) != 1 || number < "1" || number > "7" {
		return number
	}
	return strings.Fields(weekdayUnit.words)[number[0]-'1'][:3]
}

// withoutCommand removes what follows the times in a line of a crontab.
func withoutCommand(parts []string) (meant, advice string) {
	for _, n := range []int{6, 5, 1} {
		if len(parts) <= n || strings.ContainsAny(parts[n][:1], "0123456789*?,-") || strings.EqualFold(parts[n], "l") {
			continue
		}
		if meant = strings.Join(parts[:n], " "); isValid(meant) {
			return meant, fmt.Sprintf("if %.30q is a user, a command or a comment, write only", parts[n])
		}
	}
	return "", ""
}
