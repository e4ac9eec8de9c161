package runopt

import (
	"errors"
	"strconv"
	"time"

	"github.com/tandem-actors/tandem/internal/base/duration"
)

// PlanNames are the options of [Options.Set] that only a queued run can have.
var PlanNames = []string{
	"at-least-once", "at-most-once", "retries", "retry-on", "retry-delay", "requeue-on-drain", "deploy-wait", "delay", "at", "expires", "unique-while",
}

// Set parses the option that has the name of a flag: "timeout", "lost-after" or one of [PlanNames]. The error says what
// is wanted, and the caller names the option as its user knows it.
func (o *Options) Set(name, text string) (err error) {
	switch name {
	case "timeout":
		o.Timeout, err = parseTimeout(text)
	case "lost-after":
		o.LostAfter, err = parseLostAfter(text)
	case "at-least-once":
		o.AtLeastOnce, err = parseSwitch(text)
	case "at-most-once":
		var on *bool
		on, err = parseSwitch(text)
		o.AtMostOnce = isOn(on)
	case "retries":
		o.Retries, err = parseRetries(text)
	case "retry-on":
		o.RetryOn, err = parseRetryOn(text)
	case "retry-delay":
		o.RetryDelay, err = ParsePause(text)
	case "requeue-on-drain":
		o.RequeueOnDrain, err = parseSwitch(text)
	case "deploy-wait":
		o.DeployWait, err = parseDeployWait(text)
	case "delay":
		o.Delay, err = parseDelay(text)
	case "at":
		o.At, err = parseAt(text)
	case "expires":
		o.ExpiresIn, o.ExpiresAt, err = parseExpires(text)
	case "unique-while":
		o.UniqueWhile, err = parseUniqueWhile(text)
	default:
		err = errors.New("runs have no such option")
	}
	return err
}

// SetAll calls [Options.Set] with each pair of a name and a text, unless the text is empty. The error is an [*Error].
func (o *Options) SetAll(pairs ...string) error {
	for i := 0; i+1 < len(pairs); i += 2 {
		name, text := pairs[i], pairs[i+1]
		if text == "" {
			continue
		}
		if err := o.Set(name, text); err != nil {
			return &Error{Name: name, Text: text, Err: err}
		}
	}
	return nil
}

// Text is the reverse of [Options.Set]. It is empty if the option is not set.
func (o *Options) Text(name string) string {
	switch {
	case name == "timeout":
		return durationText(o.Timeout)
	case name == "lost-after" && o.LostAfter < 0:
		return textNever
	case name == "lost-after":
		return durationText(o.LostAfter)
	case name == "at-least-once" && o.AtLeastOnce != nil:
		return strconv.FormatBool(*o.AtLeastOnce)
	case name == "at-most-once" && o.AtMostOnce:
		return "true"
	case name == "retries" && o.Retries != nil:
		return strconv.Itoa(*o.Retries)
	case name == "retry-on":
		return o.RetryOn.String()
	case name == "retry-delay":
		return durationText(o.RetryDelay)
	case name == "requeue-on-drain" && o.RequeueOnDrain != nil:
		return strconv.FormatBool(*o.RequeueOnDrain)
	case name == "deploy-wait" && o.DeployWait != 0:
		return max(0, o.DeployWait).String()
	case name == "delay":
		return durationText(o.Delay)
	case name == "at" && !o.At.IsZero():
		return o.At.Format(time.RFC3339Nano)
	case name == "expires" && !o.ExpiresAt.IsZero():
		return o.ExpiresAt.Format(time.RFC3339Nano)
	case name == "expires":
		return durationText(o.ExpiresIn)
	case name == "unique-while":
		return o.UniqueWhile
	}
	return ""
}

func durationText(d time.Duration) string {
	if d == 0 {
		return ""
	}
	return d.String()
}

// WithUnit returns the text of an option in a request as [Options.Set] takes it. There, a number for a duration counts
// seconds.
func WithUnit(name, text string) string {
	switch name {
	case "timeout", "lost-after", "retry-delay", "deploy-wait", "delay", "expires":
		if _, err := strconv.ParseFloat(text, 64); err == nil {
			return text + "s"
		}
	}
	return text
}

func parseTimeout(text string) (time.Duration, error) {
	d, err := duration.Parse(text)
	if err != nil || d <= 0 {
		return 0, errors.New("want a duration above 0s, such as 10m")
	}
	return d, nil
}

func parseRetries(text string) (*int, error) {
	n, err := strconv.Atoi(text)
	if err != nil || checkRetries(&n) != nil {
		return nil, errRetries
	}
	return &n, nil
}

func parseSwitch(text string) (*bool, error) {
	on, err := strconv.ParseBool(text)
	if err != nil {
		return nil, errors.New("want true or false")
	}
	return &on, nil
}

func parseDelay(text string) (time.Duration, error) {
	d, err := duration.Parse(text)
	if err != nil || checkDelay(d) != nil {
		return 0, errDelay
	}
	return d, nil
}

// ParsePause parses [Options.RetryDelay] or [Options.ExpiresIn]. It refuses zero, which would leave them unset.
func ParsePause(text string) (time.Duration, error) {
	d, err := parseDelay(text)
	if err != nil || d == 0 {
		return 0, errors.New("want a duration above 0s and up to 3660d, such as 30s or 2h")
	}
	return d, nil
}

// noDeployWait is the longest wait that counts as none. The clients round every duration up to this.
const noDeployWait = time.Millisecond

// parseDeployWait gives a negative result for 0s, which overrides the default of a function.
func parseDeployWait(text string) (time.Duration, error) {
	d, err := duration.Parse(text)
	if err != nil || d < 0 {
		return 0, errDeployWait
	}
	if d <= noDeployWait {
		return -1, nil
	}
	return d, checkDeployWait(d)
}

var errTime = errors.New("want a time with its zone, such as 2030-01-31T08:00:00Z or 2030-01-31T09:00:00+01:00")

func parseAt(text string) (time.Time, error) {
	t, err := time.Parse(time.RFC3339, text)
	if err != nil || t.IsZero() {
		return time.Time{}, errTime
	}
	return t.UTC(), checkTime(t)
}

// parseExpires takes a duration or a time. The other result is zero.
func parseExpires(text string) (in time.Duration, at time.Time, err error) {
	if in, err = ParsePause(text); err == nil {
		return in, at, nil
	}
	if at, err = parseAt(text); errors.Is(err, errTime) {
		err = errors.New("want a duration above 0s, such as 10m, or a time with its zone, such as 2030-01-31T08:00:00Z")
	}
	return 0, at, err
}

// parseUniqueWhile gives an empty text for the default.
func parseUniqueWhile(text string) (string, error) {
	switch text {
	case "open":
		return "", nil
	case WhileWaiting:
		return text, nil
	}
	return "", errors.New("want open or waiting")
}
