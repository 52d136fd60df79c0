package config

import (
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"

	"sheaf/engine/aggregate"
)

// Warnings describes the deprecated or ambiguous forms that the file uses. Each warning names the line
// and what to write instead. Only the first 20 are kept.
func (c *Config) Warnings() []string { return c.warnings }

// migrate replaces the deprecated values that a stored file may have with their current equivalents, and
// warns about each. Deprecated spellings of keys and tables are handled by [walker]. It copies a
// list or table before it changes it, because c may share them with a caller's Config.
func (c *Config) migrate(doc *document) {
	if c.Stall.Set && c.Stall.Duration == 0 {
		doc.warnf("stall = 0 is deprecated and selects the default: remove the key")
		c.Stall = Duration{}
	}
	if c.Queue.Bytes < 0 {
		doc.warnf("[queue]: bytes = %d is deprecated and queues a single packet: write 1 or more", c.Queue.Bytes)
		c.Queue.Bytes = 1
	}
	if i := slices.Index(c.Similarity, "none"); i >= 0 && len(c.Similarity) > 1 {
		if _, err := aggregate.ParseSimilarity(slices.Concat(c.Similarity[:i], c.Similarity[i+1:])); err == nil {
			doc.warnf(`similarity: "none" overrides the other entries: write ["none"]`)
			c.Similarity = []string{"none"}
		}
	}
	if hasEmptyPort(c.Metrics) {
		doc.warnf("metrics = %q is deprecated and picks a random port: add a port", c.Metrics)
		c.Metrics += "0"
	}
	c.Forward = slices.Clone(c.Forward)
	for i := range c.Forward {
		f := &c.Forward[i]
		if hasEmptyPort(strings.TrimPrefix(f.From, "tcp:")) {
			doc.warnf("[[forward]] %d: from = %q is deprecated and picks a random port: add a port", i+1, f.From)
			f.From += "0"
		}
		if host, _, ok := splitHostPort(f.From); ok && !isScheme(host) {
			doc.warnf("[[forward]] %d: from = %q without a scheme is deprecated: write %q", i+1, f.From, "tcp:"+f.From)
			f.From = "tcp:" + f.From
		}
	}
	if c.Terminate != nil {
		t := new(*c.Terminate)
		t.Map = maps.Clone(t.Map)
		c.Terminate = t
		for _, from := range slices.Sorted(maps.Keys(t.Map)) {
			if a, err := netip.ParseAddrPort(from); err == nil && !anyContains(t.Prefixes, a.Addr()) {
				doc.warnf("[terminate]: map: %q has no effect: add %v to prefixes", from, a.Addr())
				delete(t.Map, from)
			}
		}
	}
}

// hasEmptyPort reports whether an address is a host and a colon.
func hasEmptyPort(address string) bool {
	host, port, err := net.SplitHostPort(address)
	return err == nil && port == "" && !isScheme(host)
}

func isScheme(word string) bool {
	return slices.Contains([]string{"tcp", "udp", "unix", "vsock"}, word)
}
