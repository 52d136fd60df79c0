package mosquitto

import (
	"cmp"
	"fmt"
	"net"
	"strconv"
	"strings"

	"sheaf/internal/base/lazyregexp"
)

// A Bridge is a connection that mosquitto makes to another broker.
type Bridge struct {
	Name, File string
	// Options holds the lines from its connection line to the next one, or to the end of the file.
	Options Options
}

// Bridges returns the bridges in the options.
func (all Options) Bridges() (bridges []Bridge) {
	current := map[string]int{}
	for _, o := range all {
		if o.Name == "connection" {
			name, _, _ := strings.Cut(o.Value, " ")
			current[o.File] = len(bridges)
			bridges = append(bridges, Bridge{Name: name, File: o.File})
		} else if i, ok := current[o.File]; ok {
			bridges[i].Options = append(bridges[i].Options, o)
		}
	}
	return bridges
}

// Addresses returns the other broker's addresses as HOST:PORT. mosquitto uses one of them at a time.
func (b Bridge) Addresses() (all []string) {
	for word := range strings.FieldsSeq(cmp.Or(b.Options.Get("address"), b.Options.Get("addresses"))) {
		if word[0] == '#' {
			break
		}
		host, port, hasPort := strings.CutLast(word, ":") // An IPv6 address has no brackets, and always a port.
		if !hasPort {
			port = strconv.Itoa(Port)
		}
		all = append(all, net.JoinHostPort(host, port))
	}
	return all
}

// ClientID returns the identifier with which the bridge logs in, on a host of that name.
func (b Bridge) ClientID(hostname string) string {
	return cmp.Or(b.Options.Get("remote_clientid"), b.Options.Get("clientid"), hostname+"."+b.Name)
}

// QueueID returns the name under which mosquitto stores the bridge's queue, on a host of that name.
func (b Bridge) QueueID(hostname string) string {
	return cmp.Or(b.Options.Get("local_clientid"), "local."+b.ClientID(hostname))
}

// StaysConnected reports whether mosquitto tries to keep the bridge connected at all times.
func (b Bridge) StaysConnected() bool {
	start, _, _ := strings.Cut(b.Options.Get("start_type"), " ")
	return start == "" || start == "automatic"
}

// A Release is a version of mosquitto. The zero value is an unknown one.
type Release struct{ Major, Minor, Patch int }

var releaseLine = lazyregexp.New(`mosquitto version (\d{1,4})\.(\d{1,4})\.(\d{1,4})`)

// ParseRelease finds the release in the output of "mosquitto -h".
func ParseRelease(help string) (r Release) {
	if m := releaseLine().FindStringSubmatch(help); m != nil {
		r.Major, _ = strconv.Atoi(m[1]) // The pattern admits only numbers.
		r.Minor, _ = strconv.Atoi(m[2])
		r.Patch, _ = strconv.Atoi(m[3])
	}
	return r
}

func (r Release) String() string { return fmt.Sprintf("%d.%d.%d", r.Major, r.Minor, r.Patch) }

// OutrunsInflightLimit reports whether the release answers each acknowledgement with up to max_inflight_messages
// messages of a backlog. Only a limit of 1 then holds.
func (r Release) OutrunsInflightLimit() bool { return r.Major == 2 && r.Minor == 0 && r.Patch <= 12 }

// StallsOnRetained reports whether the release counts the retained messages that it queues before it connects as
// messages in flight. If they reach max_inflight_messages, it sends nothing until it receives an acknowledgement.
func (r Release) StallsOnRetained() bool { return r.OutrunsInflightLimit() }

// ReloadDropsQueue reports whether SIGHUP makes the release rebuild its bridges without their queues.
// That happens at once or at the next outage, depending on bridge_reload_type, so no setting prevents it.
// No release is known to fix it.
func (r Release) ReloadDropsQueue() bool { return r.Major > 2 || (r.Major == 2 && r.Minor >= 1) }
