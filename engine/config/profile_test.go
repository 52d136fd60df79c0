package config

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"
)

func TestProfile(t *testing.T) {
	usual, metered := ProfileDefault.times(), ProfileMetered.times()
	if metered.Window <= usual.Window || metered.AckWait != usual.AckWait || metered.PingWait != time.Second {
		t.Errorf("metered: %v; default: %v", metered, usual)
	}
	page, _ := os.ReadFile("../../docs/reference/tuning.md")
	for p, v := range map[Profile]Times{ProfileDefault: usual, ProfileMetered: metered} {
		if row := fmt.Sprintf("| `%s` | %v | %v | %v | %v |", p, v.Window, v.AckWait, v.PingWait, v.Keepalive); !strings.Contains(string(page), row) {
			t.Errorf("docs/reference/tuning.md has no row %s", row)
		}
	}
	for lines, want := range map[string][3]time.Duration{
		"":                                     {usual.Window, usual.AckWait, usual.PingWait},
		"profile = 'default'":                  {usual.Window, usual.AckWait, usual.PingWait},
		"profile = 'metered'":                  {metered.Window, metered.AckWait, metered.PingWait},
		"window = '5ms'\nprofile = 'metered'":  {5 * time.Millisecond, metered.AckWait, metered.PingWait},
		"profile = 'metered'\nping_wait = '0'": {metered.Window, metered.AckWait, -1},
	} {
		c, err := Parse([]byte(lines + "\n" + good(t)))
		if err != nil {
			t.Fatal(err)
		}
		l, _ := Lane(c, nil)
		if got := [3]time.Duration{l.Window, l.AckWait, l.PingWait}; got != want || l.Metered != strings.Contains(lines, "metered") {
			t.Errorf("%q: %v, metered %v; want %v", lines, got, l.Metered, want)
		}
	}
	if _, err := Parse([]byte("profile = 'cheap'\n" + good(t))); err == nil || !strings.Contains(err.Error(), `profile "cheap": expected default or metered`) {
		t.Error(err)
	}
}
