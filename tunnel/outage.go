package tunnel

import (
	"errors"
	"maps"
	"regexp"
	"strings"
)

// causeLasts is for how many attempts a cause is no news after it was last seen: over a link
// that loses packets "no answer" and "refused" take turns.
const causeLasts = 12

// An outage is why a peer cannot be reached, so that the log says each cause once: the
// number of the last attempt that had it.
type outage map[string]int

// ownPort is what differs from call to call in a [net.OpError].
var ownPort = regexp.MustCompile(`\S+:\d+->`)

// news notes why an attempt failed, and returns what is new in that: a cause for each carrier
// and address.
func (o outage) news(attempt int, err error) (causes []string) {
	maps.DeleteFunc(o, func(_ string, last int) bool { return attempt-last > causeLasts })
	if e, ok := errors.AsType[*PeerError](err); ok {
		err = e.Err
	}
	carrier := "" // of several addresses only the first line names it
	for line := range strings.SplitSeq(ownPort.ReplaceAllString(err.Error(), ""), "\n") {
		name, rest, _ := strings.Cut(line, ": ")
		if _, err := ParseCarrier(name); err == nil {
			carrier, line = name+": ", rest
		}
		if o[carrier+line] == 0 {
			causes = append(causes, carrier+line)
		}
		o[carrier+line] = attempt
	}
	return causes
}
