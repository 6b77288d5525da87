package mask

import (
	"regexp"
	"slices"
	"strings"
)

// quantity is what a number that varies stands for, as far as its name tells.
type quantity uint8

const (
	unknownQuantity quantity = iota
	// amount is a sum or a count, which a repeated or lost write would change.
	amount
	// ordinal is a running number. In a new row it is a name, but the row that counts it up may race.
	ordinal
	// identifier is a name that a program may take from a counter of its own.
	identifier
	// incidental comes from a clock, the system, a hash or a random generator.
	incidental
)

var quantityWords = map[quantity]*regexp.Regexp{
	amount: regexp.MustCompile(`^(n|balance|amount|total|subtotal|sum|count|counter|cent|price|cost|fee|credit|debit|fund|money|cash|` +
		`qty|quantity|stock|inventory|point|score|vote|like|view|hit|visit|seat|quota|remaining|available|spent|used|usd|eur)s?$`),
	ordinal:    regexp.MustCompile(`^(number|num|no|nr|seq|sequence|serial)$`),
	identifier: regexp.MustCompile(`^(id|key|ref|reference|code|worker|owner|holder|by|backend|instance|connection|tx|txn|transaction)$`),
	incidental: regexp.MustCompile(`^(at|time|timestamp|ts|date|epoch|unix|mtime|created|updated|modified|expires|expiry|deadline|heartbeat|` +
		`ns|us|ms|msec|sec|secs|seconds|millis|milliseconds|micros|microseconds|nanos|nanoseconds|duration|elapsed|latency|took|runtime|uptime|` +
		`delay|backoff|jitter|pid|ppid|tid|thread|process|port|xid|txid|xmin|xact|lsn|oid|hash|hashcode|checksum|crc|digest|etag|fingerprint|` +
		`random|rand|rnd|seed|salt|nonce|token|otp|pin|snowflake)$`),
}

var nameWord = regexp.MustCompile(`[A-Z]?[a-z]+|[A-Z]+`)

// quantityOf classifies a name in snake case or camel case. The last word that is known decides, so
// total_ms is a duration and token_count an amount.
func quantityOf(name string) quantity {
	for _, w := range slices.Backward(nameWord.FindAllString(name, -1)) {
		for q, words := range quantityWords {
			if words.MatchString(strings.ToLower(w)) {
				return q
			}
		}
	}
	return unknownQuantity
}

// lastName finds the name before a number in JSON or text, as in `"total": ` and `pid=`.
var lastName = regexp.MustCompile(`([A-Za-z]\w*)["':= -]*$`)

// nameBefore returns the name with which some pieces end, or "".
func nameBefore(pieces []piece) string {
	var text strings.Builder
	for _, p := range pieces[max(len(pieces)-8, 0):] {
		text.WriteString(p.text)
	}
	if found := lastName.FindStringSubmatch(text.String()); found != nil {
		return found[1]
	}
	return ""
}
