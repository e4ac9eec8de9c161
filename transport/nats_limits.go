package transport

import (
	"fmt"
	"strings"
	"time"
)

// minPayload is the size of messages that a broker must allow.
const minPayload = 64_000

func tooSmall(size int64) error {
	return fmt.Errorf("the NATS server allows messages of %d bytes: raise max_payload, of the server or of this user's account, to at least %d", size, minPayload)
}

// settings are errors of servers, and which setting of the server each is about.
var limitErrors = []struct{ text, setting string }{
	{"maximum connections exceeded", "max_connections of the server"},
	{"maximum account active connections exceeded", "max_connections of this user's account"},
	{"maximum subscriptions exceeded", "max_subscriptions, of the server or of this user's account"},
	{"maximum payload", "max_payload, if messages are to be larger; it was lowered while this process was connected"},
	{"authentication timeout", "timeout in the server's authorization, because its logins take long"},
}

// settingOf returns the setting that err is about, or "".
func settingOf(err error) string {
	if err == nil {
		return ""
	}
	text := strings.ToLower(err.Error())
	for _, s := range limitErrors {
		if strings.Contains(text, s.text) {
			return s.setting
		}
	}
	return ""
}

// advise adds to an error of a server which of its settings to raise.
func withSettingHint(err error) error {
	if setting := settingOf(err); setting != "" {
		return fmt.Errorf("%w (on the NATS server, raise %s)", err, setting)
	}
	return err
}

// deafRetry is after what time a bus connects anew that the server has refused a subscription because
// there were too many. By then the limit may have been raised.
const resubscribeDelay = 10 * time.Second
