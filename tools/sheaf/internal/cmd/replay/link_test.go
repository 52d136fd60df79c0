package replay

import (
	"math"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"sheaf/engine/bill"
	"sheaf/tools/sheaf/internal/cli"
	"sheaf/tools/sheaf/internal/clitest"
)

// A key of a configuration does what its flag does, and a flag wins over both key and profile.
func TestReplayConfig(t *testing.T) {
	skipIfShort(t)
	p := clitest.NewPair(t, "127.0.0.1:1")
	wire := func(args ...string) any {
		objects, got := replayJSON(t, append(args, captured("telemetry-40.pcap.gz"))...)
		if got.Code != cli.ExitOK {
			t.Fatalf("replay %q gives %+v, want success", args, got)
		}
		return objects[0]["bytes_wire"]
	}
	with := func(line string) string { return clitest.Edited(t, p.Clients, "control =", line+"\ncontrol =") }
	usual := wire()
	for _, c := range []struct{ line, flag, back string }{
		{"profile = 'metered'", "--profile=metered", "--profile=default"},
		{"carrier = ['tls']", "--carrier=tls", "--carrier=quic"},
		{"window = '0'", "--window=0", "--window=5ms"},
		{"pad = 64", "--pad=64", "--pad=0"},
	} {
		if key, flag, back := wire("-c", with(c.line)), wire(c.flag), wire("-c", with(c.line), c.back); key != flag || key == usual || back != usual {
			t.Errorf("%s: %v by key, %v by flag, %v with %s; usually %v", c.line, key, flag, back, c.back, usual)
		}
	}
	if wire("--profile=metered", "--window=0") == wire("--profile=metered") || wire("-c", with("datagrams = false")) == usual {
		t.Error("window beside the profile, or datagrams, changes nothing")
	}
}

func TestReplayBill(t *testing.T) {
	month := filepath.Join(t.TempDir(), "month")
	future := time.Now().Add(time.Hour) // the month may turn meanwhile
	file, err := bill.OpenFile(month, future)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	totals := bill.Totals{Current: bill.Month{Name: bill.Day(1).MonthOf(future), Bytes: 250e6}}
	if err := file.Write(totals, nil, future); err != nil {
		t.Fatal(err)
	}
	config := clitest.Edited(t, clitest.NewPair(t, "127.0.0.1:1").Clients, "control =", "price = '1 USD/GB'\nbudget = '1 GB/month'\nmonth_file = '"+month+"'\ncontrol =")
	args := []string{"-c", config, "--price", "4 EUR/GB", captured("telemetry-40.pcap.gz")}
	objects, _ := replayJSON(t, args...)
	o := objects[0]
	wire := o["bytes_wire"].(float64)
	for name, bytes := range map[string]float64{"link": wire, "plain": o["bytes_in"].(float64), "month": wire * 2_592_000 / o["seconds"].(float64)} {
		if got := o["bill"].(object)[name].(object)["money"].(float64); math.Abs(got-4e-9*bytes) > 1e-8 {
			t.Errorf("%s: %v EUR for %v bytes", name, got, bytes)
		}
	}
	text := sheaf(t, nil, append([]string{"replay"}, args...)...).Stdout
	if !strings.Contains(text, "30 days, extrapolated from only ") || !strings.Contains(text, "month so far: 250.0 MB, 1.00 EUR, 25% of the budget of 1.0 GB") {
		t.Errorf("want an extrapolated month, and 250 MB so far for 1 EUR and a quarter of the budget, in:\n%s", text)
	}
}

func TestReplayLinkErrors(t *testing.T) {
	for flags, want := range map[string]string{
		"--profile=cheap": "expected default or metered", "--price=4": "not a price like", "--budget=5GB/week": "not a budget like",
		"--carrier=udp": "expected quic, tls or plain", "--rtt=-1s": "--rtt -1s: expected", "--keepalive=999ms": "expected 1s to",
		"--config=nowhere": "--config: ", "--carrier-overhead=45 --ipv6": "carrier-overhead",
	} {
		if got := sheaf(t, nil, strings.Fields("replay x.pcap "+flags)...); got.Code != cli.ExitUnusable || !strings.Contains(got.Stderr, want) {
			t.Errorf("replay %s gives %+v, want ExitUnusable and the error %q", flags, got, want)
		}
	}
}

// A hub applies the bindings that it sends to its sites to itself, so a replay of its file must too.
func TestReplayUsesTheBindingsOfSites(t *testing.T) {
	skipIfShort(t)
	p := clitest.NewPair(t, "127.0.0.1:1")
	hub := clitest.Edited(t, p.Clients, "control =", "sites.protocols = ['opaque@1883']\ncontrol =")
	objects, got := replayJSON(t, "-c", hub, captured("telemetry-40.pcap.gz"))
	if got.Code != cli.ExitOK {
		t.Fatalf("replay with the hub's file gives %+v, want success", got)
	}
	if _, parsed := objects[0]["protocols"].(map[string]any)["mqtt"]; parsed {
		t.Error("port 1883 was parsed as MQTT")
	}
}
