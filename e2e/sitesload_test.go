package e2e

import (
	"testing"
	"time"

	"sheaf/internal/testbed/sites"
)

// siteSource returns the messages of a device. A PLC sends the sparkplug feed, if the feeds are present.
func siteSource(t *testing.T, load sites.Load, device int) sites.Source {
	if !load.Sparkplug || *benchFeedDir == "" {
		return load.Readings(device)
	}
	feed, n := feedRun{feed: "sparkplug"}.load(t, 24*time.Hour), 0
	return func() (string, []byte) {
		m := feed[n%len(feed)]
		n++
		return m.Topic, m.Payload
	}
}
