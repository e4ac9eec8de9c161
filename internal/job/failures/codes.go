package failures

import (
	"net/netip"
	"slices"
	"strings"
	"unicode"

	"github.com/tandem-actors/tandem/internal/base/lazy"
)

// This file finds the codes that generalize masks like any number, although they tell causes apart.

var (
	// codeLabel matches a word after which a code may follow, in lower case.
	codeLabel = lazy.Regexp(`^(sqlstate|errno|signal|hresult|((err|error|exit|return|status|response|result|sql)[_-]?)?(code|status))$`)
	// labeledCode matches codes such as 23505, 42P01, -32601 and 0x80070005, but no size, duration or date.
	labeledCode = lazy.Regexp(`^-?(0x[[:xdigit:]]{1,8}|\d{1,10}|[A-Z]+\d+|\d\d[A-Z\d]{2}\d)$`)
	// errorCode is stricter, because many programs print "error" before any message.
	errorCode = lazy.Regexp(`^-?(0x[[:xdigit:]]{1,8}|[A-Z]{0,3}\d{1,5})$`)
	// prefixedCode matches what is a code by its form, if its number has three to five digits.
	prefixedCode = lazy.Regexp(`^(E|TS|CS|LNK|MSB|SQL|ORA-|PLS-|TNS-)(\d+)[NW]?$`)
	httpStatus   = lazy.Regexp(`^[45]\d\d$`)

	// answerWords are words after which a number may be a status of HTTP.
	answerWords = strings.Fields("returned responded replied answered response http/1.0 http/1.1 http/2")
	// dataWords make the "code" after them an id.
	dataWords = strings.Fields("zip postal area country product item promo coupon discount verification confirmation invite access")
	// countWords make the number before them a count. Spring's logs have "---" after the id of the process.
	countWords = strings.Fields("of bytes kb mb gb ms s seconds minutes times rows records items files ---")
	// servicePorts are the well-known ports. Others may be chosen anew for each connection or process.
	servicePorts = strings.Fields(`21 22 25 53 80 110 143 389 443 445 465 587 636 993 995 1433 1521 1883 2049 2181 2379 3306
		4222 4317 4318 5432 5671 5672 6379 6443 8080 8443 9042 9092 9200 11211 26257 27017`)
)

// codesIn returns the codes and well-known ports in message, except those that generalize keeps.
func codesIn(message string) string {
	var words, found []string
	for word := range strings.FieldsFuncSeq(message, isSeparator) {
		if label, rest, _ := strings.Cut(word, ":"); rest != "" && codeLabel().MatchString(strings.ToLower(label)) {
			words = append(words, label, rest)
		} else if word != "with" && strings.Trim(word, ".:") != "" {
			words = append(words, word)
		}
	}
	words = slices.Concat([]string{"", ""}, words, []string{""})
	for i := 2; i < len(words)-1; i++ {
		if !strings.ContainsFunc(words[i], unicode.IsDigit) {
			continue
		}
		code := codeAt(strings.ToLower(words[i-2]), strings.ToLower(words[i-1]), strings.TrimRight(words[i], ".:"), words[i+1])
		if code != "" {
			found = append(found, code)
		}
	}
	return strings.Join(found, " ")
}

// codeAt returns the code in word, if any. The two words before it are in lower case.
func codeAt(first, before, word, after string) (code string) {
	label, bare := strings.TrimRight(before, ".:"), strings.TrimLeft(word, ":")
	isCount := slices.Contains(countWords, strings.ToLower(strings.TrimRight(after, ".:")))
	var isCode bool
	switch prefixed := prefixedCode().FindStringSubmatch(bare); {
	case len(word) <= 3 && slices.Contains(codeWords, label):
		return ""
	case prefixed != nil && roleOf(label) != isNamed:
		isCode = len(prefixed[2]) >= 3 && len(prefixed[2]) <= 5
	case label == "error":
		// In "error: 1200 parcels are late", the number begins the message.
		isSubject := before != label && strings.IndexFunc(after, unicode.IsLower) == 0
		isCode = errorCode().MatchString(bare) && !isCount && !isSubject
	case codeLabel().MatchString(label) && !slices.Contains(dataWords, first):
		isCode = labeledCode().MatchString(bare) && !isCount
	case slices.Contains(answerWords, label):
		isCode = httpStatus().MatchString(bare)
	case label == "port":
		isCode = slices.Contains(servicePorts, bare)
	default:
		return portIn(label, word)
	}
	if isCode {
		code = bare
	}
	return code
}

// portIn returns the port of word, if that is an address with a well-known port.
func portIn(label, word string) (port string) {
	host := word
	if i := strings.LastIndexByte(word, ':'); i >= 0 {
		host, port = word[:i], word[i+1:]
	}
	_, err := netip.ParseAddr(host)
	isNetwork := strings.HasPrefix(label, "tcp") || strings.HasPrefix(label, "udp")
	isAddress := err == nil || host == "localhost" || isNetwork
	// Otherwise, a short number is more often a line of a file, or a part of a time.
	isAddress = isAddress || len(port) > 3 && !strings.Contains(host, "/")
	if !isAddress || !slices.Contains(servicePorts, port) {
		port = ""
	}
	return port
}
