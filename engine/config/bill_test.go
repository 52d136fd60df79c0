package config

import (
	"fmt"
	"strings"
	"testing"

	"sheaf/engine/bill"
	"sheaf/tunnel"
)

var plainPeerFile = fmt.Sprintf("fingerprint = %q\nallowed = '10.1.0.0/16'\n", tunnel.Fingerprint{1})

func TestPeerFileStatesItsVersion(t *testing.T) {
	for keys, want := range map[string]string{
		"":                                "version = 3\nallowed",
		"version = 2":                     "version = 3\nallowed",
		"budget = '1.5 GB'":               "version = 3\nallowed = ['10.1.0.0/16']\nbudget = '1500 MB/month'\n",
		"version = 1\nbudget = '1 KiB'":   "version = 3\nallowed = ['10.1.0.0/16']\nbudget = '1024 B/month'\n",
		"version = 2\nprice = '$1/3 MB'":  "version = 3\nallowed = ['10.1.0.0/16']\nprice = '333.3333333333333 $/GB'\n",
		"version = 1\nprice = '0 EUR/GB'": "version = 3\nallowed = ['10.1.0.0/16']\nprice = '0 EUR/GB'\n",
	} {
		p, err := ParsePeer("a", []byte(plainPeerFile+keys))
		if err != nil {
			t.Fatal(err)
		}
		text, err := MarshalPeer(p)
		if err != nil || !strings.HasPrefix(string(text), want) {
			t.Errorf("%q became %q, %v", keys, text, err)
		}
		if again, err := ParsePeer("a", text); err != nil || again.Price != p.Price || again.Budget != p.Budget {
			t.Errorf("%q came back as %+v, %v", text, again, err)
		}
	}
}

func TestBillsPath(t *testing.T) {
	for _, tt := range []struct {
		file string
		c    Config
		want string
	}{
		{"/etc/sheaf/sheaf.toml", Config{Listen: ":1"}, "/var/lib/sheaf/sheaf.bills"},
		{"/etc/sheaf/sheaf.toml", Config{Listen: ":1", MonthFile: "/data/month"}, "/data/sheaf.bills"},
		{"/srv/a.toml", Config{PeersDir: "peers", StateFile: "var/state"}, "/srv/var/a.bills"},
		{"/srv/a.toml", Config{Listen: ":1", StateFile: "off"}, ""},
		{"/srv/a.toml", Config{Listen: ":1", StateFile: "off", MonthFile: "month"}, "/srv/a.bills"},
		{"/srv/site.toml", Config{MonthFile: "month", Peers: []Peer{{}}}, ""},
		{"/srv/site.toml", Config{Peers: []Peer{{Budget: bill.Budget{Bytes: 1}}}}, "/srv/site.bills"},
		{"/dev/fd/63", Config{Listen: ":1", MonthFile: "/data/month"}, "/data/month.bills"},
		{"/dev/fd/63", Config{Listen: ":1"}, ""},
	} {
		tt.c.resolvePaths(tt.file)
		if got := BillsPath(&tt.c); got != tt.want {
			t.Errorf("%s: got %q, want %q", tt.file, got, tt.want)
		}
	}
}

func TestBillingDayRange(t *testing.T) {
	for day, want := range map[string]string{
		"1": "<nil>", "31": "<nil>", "0": "line 3: billing_day = 0: expected a day", "32": "from 1 to 31",
		"'15'": "<nil>", "'15th'": "<nil>", "'32nd'": "from 1 to 31", "'mid'": "not a day of the month", "1.5": "expected a day of the month",
	} {
		if _, err := Parse([]byte("key = 'k'\nlisten = ':1'\nbilling_day = " + day + "\n[tun]\naddress = '10.0.0.1/24'")); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %s", day, err, want)
		}
	}
}
