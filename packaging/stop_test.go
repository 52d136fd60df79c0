package packaging

import (
	"regexp"
	"slices"
	"strconv"
	"testing"
)

// seconds returns every number in a file that follows a pattern.
func seconds(t *testing.T, path, pattern string) (all []int) {
	for _, match := range regexp.MustCompile(pattern+`(\d+)`).FindAllStringSubmatch(read(t, path), -1) {
		n, _ := strconv.Atoi(match[1])
		all = append(all, n)
	}
	return all
}

// Every supervisor allows the longest drain that the manual promises, and as long again for the gateway to close.
func TestSupervisorsWaitForTheDrain(t *testing.T) {
	drain := seconds(t, "../docs/reference/guarantees.md", `in both directions, for up to `)
	if len(drain) != 1 {
		t.Fatalf("the manual gives the drain %v s", drain)
	}
	for _, tt := range []struct {
		path, pattern string
		count         int
	}{
		{"systemd/sheaf.service", `\nTimeoutStopSec=`, 1},
		{"openwrt/sheaf/files/sheaf.init", `(?:term_timeout|"\$waited" -le) `, 2},
		{"venus/initscript", `\$waited -lt `, 1},
		{"compose.yaml", `stop_grace_period: `, 2},
		{"compose-hub.yaml", `stop_grace_period: `, 1},
		{"kubernetes/broker.yaml", `terminationGracePeriodSeconds: `, 1},
		{"kubernetes/clients.yaml", `terminationGracePeriodSeconds: `, 1},
		{"kubernetes/hubs.yaml", `terminationGracePeriodSeconds: `, 1},
		{"../docs/install.md", `docker run --stop-timeout `, 1},
	} {
		if limits := seconds(t, tt.path, tt.pattern); len(limits) != tt.count || slices.Min(limits) < 2*drain[0] {
			t.Errorf("%s has the limits %v, want %d of at least %d s", tt.path, limits, tt.count, 2*drain[0])
		}
	}
}

// The brokers wait for this unit, and it waits for the drain and for services whose limits it cannot know.
func TestShutdownUnitHasNoLimit(t *testing.T) {
	contains(t, read(t, "systemd/sheaf-shutdown.service"), "\nTimeoutStopSec=infinity\n")
}
