package config

import (
	"strings"
	"testing"
	"time"
)

func parseSplit(top, table string) (*Config, error) {
	var c Config
	if _, err := decode([]byte(top+"\n[split]\n"+table), &c); err != nil {
		return nil, err
	}
	return &c, c.checkSplit()
}

func TestSplitWindows(t *testing.T) {
	const ms = time.Millisecond
	for _, test := range []struct {
		top, table      string
		window, confirm time.Duration
	}{
		{"", "", 5 * ms, 5 * ms},
		{`profile = "metered"`, "", 20 * ms, 20 * ms},
		{`window = "2s"`, "", 2000 * ms, 200 * ms},
		{"", `window = "15m"`, 15 * time.Minute, 200 * ms},
		{"", "window = \"0s\"\nconfirm_window = \"15m\"", 0, 15 * time.Minute},
	} {
		c, err := parseSplit(test.top, test.table)
		if err != nil {
			t.Fatal(err)
		}
		if window, confirm := c.SplitWindows(); window != test.window || confirm != test.confirm {
			t.Errorf("%+v: %v and %v", test, window, confirm)
		}
	}
}

func TestSplitErrors(t *testing.T) {
	filters := func(n int) string { return "urgent = [" + strings.Repeat(`"a",`, n) + "]" }
	for table, want := range map[string]string{
		`window = "15m1s"`:         "at most 15m",
		`confirm_window = "15m1s"`: "at most 15m",
		`heartbeat = "1s"`:         "",
		`heartbeat = "0s"`:         "from 1s",
		`heartbeat = "1.5s"`:       "whole seconds",
		`urgent = "alarm/#"`:       "",
		`urgent = ["a/#/b"]`:       `urgent = "a/#/b": # must be the last level`,
		"redirect = 65535\n[tun]":  "",
		"redirect = 65536\n[tun]":  "expected a port",
		"redirect = 4748":          "needs [tun]",
		`urgent = 5`:               "in quotes",
		filters(maxUrgent):         "",
		filters(maxUrgent + 1):     "at most 256",
		`server = "[fd00::1]:1"`:   "",
		`server = ["broker:1883"]`: "expected the address and port",
		`server = ["10.2.0.10"]`:   "expected the address and port",
	} {
		if _, err := parseSplit("", table); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("parsing the table %.40s gives %v, want the complaint %q", table, err, want)
		}
	}
}
