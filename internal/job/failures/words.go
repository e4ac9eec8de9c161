package failures

import (
	"strings"
	"sync"
)

// A role says what a known word does in the message of an error. Such a word is never taken for a name.
type role uint8

const (
	plain     role = iota + 1 // It is common in messages.
	namesNext                 // A name often follows it.
	isNamed                   // It is a thing that has a name, which often follows it.
	linksNext                 // What follows it says what is the matter, as after "is" or "status".
	tellsWhy                  // It tells causes apart, also as a part of a code such as AccessDenied or rate_limited.
)

// roles has the known words, in lower case. It leaves out those that are also common names, like "may", "root" and "mark".
//
// A change here changes the ids of merged groups. Links to these then find nothing.
var roles = sync.OnceValue(func() map[string]role {
	all := make(map[string]role)
	for r, words := range map[role]string{
		plain: `a an the and or but if than then that this these those it its there here all any some each more most less
			many much few only also again after before while when during because since until as up down out off over under
			into has have had do does did can could must should would with without due same other such one new old
			open read write close connect dial send receive get put post patch head set list create delete remove update insert
			select parse decode encode marshal unmarshal load save fetch find start stop run exec execute call bind listen accept
			stat mkdir rename copy move sync seek lock acquire allocate resolve verify convert upload download import
			connection connections network socket server client request response stream pipe handshake certificate
			password token session signature license credentials permission permissions access operation argument arguments
			input output data body header value format syntax size length range index memory disk space device quota limit rate
			time date context transaction query config configuration schema version protocol process thread resource
			descriptor number string integer object array int float str bool bytes dict nil null none true false json xml tcp udp tls`,
		namesNext: `of for to from by on at in via about`,
		isNamed: `named called name user username account customer tenant owner member
			recipient sender mailbox address email host hostname domain lookup peer node machine file folder directory path key
			field column table relation database bucket queue topic channel project repository branch image model module package
			variable attribute role group team order item product document record id`,
		linksNext: `is are was were be been being became got no not too already still never very status code signal errno http
			reason state type kind`,
		//nolint:misspell // Messages have both spellings.
		tellsWhy: `error errors exception fatal panic fail fails failed failure fault warning cannot unable refused reset denied
			forbidden unauthorized unauthenticated invalid illegal bad wrong malformed corrupt corrupted broken missing found
			unknown unexpected unsupported undefined unavailable unreachable unresponsive unreadable unwritable unset exist exists
			duplicate conflict mismatch full empty locked busy closed expired revoked blocked disabled suspended deleted inactive
			offline readonly stale gone lost dead killed aborted canceled cancelled interrupted rejected declined exceeded
			exhausted limited throttled insufficient timeout timed deadline deadlock overflow underflow overload segfault oom eof
			large big small long short high low slow late early negative zero required allowed permitted internal temporary
			violation crash crashed`,
	} {
		for word := range strings.FieldsSeq(words) {
			all[word] = r
		}
	}
	return all
})

func roleOf(word string) role {
	word = strings.ToLower(word)
	if strings.HasSuffix(word, "n't") {
		return linksNext
	}
	return roles()[word]
}
