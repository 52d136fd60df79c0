package bridge

import (
	"slices"
	"strings"

	"sheaf/internal/base/mqttpacket"
	"sheaf/tools/sheaf/internal/mosquitto"
)

// applyTopics applies --out and --in, and notes the subscriptions that the central broker must give up.
func (c *command) applyTopics(r *mosquitto.Recipe, previous mosquitto.Recipe, isSameBroker bool) {
	if c.given.Out != nil {
		r.Out = c.readFilters("--out", c.given.Out)
	}
	if c.given.In != nil {
		r.In = c.readFilters("--in", c.given.In)
	}
	r.Out = withoutCovered(r.Out)
	r.In = withoutCovered(r.In)
	r.Retired = nil
	_, earlier := previous.Topics()
	_, in := r.Topics()
	switch {
	case previous.Address == "":
	case isSameBroker && previous.Identifier() == r.Identifier():
		retired := slices.DeleteFunc(slices.Concat(previous.Retired, earlier), func(filter string) bool {
			return slices.Contains(in, filter)
		})
		r.Retired = append(r.Retired, retired...)
	case c.install && len(earlier) > 0:
		c.warn("%s keeps the session of %q, and the commands for it; --remove before such a change ends a session",
			previous.Address, previous.Identifier())
	}
}

// readFilters returns the filters in the values of a flag. The result is not nil. A comma separates filters only
// where it cannot be a part of one.
func (c *command) readFilters(flag string, values []string) []string {
	filters := []string{}
	isInvalid := func(filter string) bool { return mosquitto.CheckFilter(filter) != nil }
	for _, value := range values {
		var parts []string
		for part := range strings.SplitSeq(value, ",") {
			parts = append(parts, strings.TrimSpace(part))
		}
		parts = slices.DeleteFunc(parts, func(part string) bool { return part == "" })
		switch {
		case value == "":
		case strings.Contains(value, ",") && isInvalid(value) &&
			len(parts) > 0 && !slices.ContainsFunc(parts, isInvalid):
			filters = append(filters, parts...)
		case strings.Contains(value, ",") && !isInvalid(value):
			c.warn("%s %q is one filter with a comma in it; for several filters, repeat %[1]s", flag, value)
			fallthrough
		default:
			filters = append(filters, value)
		}
	}
	return filters
}

// withoutCovered leaves out the filters that another one covers. In MQTT 5, a message arrives once
// for each filter that it matches.
func withoutCovered(filters []string) []string {
	if slices.ContainsFunc(filters, func(filter string) bool { return mosquitto.CheckFilter(filter) != nil }) {
		return filters // The recipe's check names it.
	}
	kept := filters[:0:0]
	for _, filter := range filters {
		if !mqttpacket.AnyCovers(kept, filter) {
			kept = slices.DeleteFunc(kept, func(other string) bool { return mqttpacket.Covers(filter, other) })
			kept = append(kept, filter)
		}
	}
	return kept
}
