//go:build linux

package e2e

import (
	"encoding/json"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"sheaf/e2e/internal/lab"
	"sheaf/internal/testbed/logtest"
	"sheaf/tools/replay"
)

// startLiveReplay starts `sheaf replay --live`. report sends a signal, if it is not 0, and waits for the end.
func startLiveReplay(n *lab.Node, args ...string) (p *lab.Process, report func(syscall.Signal) replay.Report) {
	t := n.Lab.T
	var out logtest.Buffer
	cmd := n.Command(lab.Sheaf(t), append([]string{"replay", "--json", "--live"}, args...)...)
	cmd.Stdout = &out
	p = lab.Launch(t, "replay --live "+args[0], cmd)
	p.AwaitOutput("listening on")
	return p, func(sig syscall.Signal) (r replay.Report) {
		t.Helper()
		_ = cmd.Process.Signal(sig)
		lab.Eventually(t, lab.HangGuard, func() string { return lab.MissingUnless(!p.Running(), p.Name+" does not end") })
		if err := json.Unmarshal([]byte(out.String()), &r); err != nil || !r.Exact() || r.Live == nil || (p.Err == nil) != (sig != 0) {
			t.Fatalf("%s: the exit is %v and parsing gives %v, want an exact live report, and success only after a signal:\n%s", p.Name, p.Err, err, &out)
		}
		return r
	}
}

// sheaf replay --live analyses traffic on a router that runs no gateway.
func TestReplayLive(t *testing.T) {
	lab.Parallel(t)
	l := lab.New(t, 2)
	l.SetDirectRoutes(true)
	l.Broker().StartMosquitto()
	site, page := l.Clients(), filepath.Join(l.Dir, "report.html")
	_, lan := startLiveReplay(site.Router, "lan0", "--html", page, "--price", "4 EUR/GB")
	_, wan := startLiveReplay(site.Router, "wan0")
	begun := time.Now()
	// The messages span more than 10 s, because a single burst gives no month, and therefore no price.
	site.LAN.Run("mosquitto_pub", "-h", l.Broker().Host4.String(), "-t", "plant/state", "-m", "running", "-q", "1",
		"--repeat", "20", "--repeat-delay", "0.6")
	time.Sleep(time.Second) // The report must include this idle time.
	least := time.Since(begun).Seconds()
	site.Router.IP("link del wan0")
	for wantErr, r := range map[string]replay.Report{"": lan(syscall.SIGINT), "was removed": wan(0)} {
		mqtt := r.Protocols["mqtt"]
		if mqtt == nil || mqtt.Names["PUBLISH"].MessagesUp < 20 || mqtt.Names["PUBACK"].MessagesDown < 20 || r.Seconds < least || !strings.Contains(r.Error, wantErr) {
			t.Errorf("after %.1f s: %+v", least, r)
		}
	}
	text, err := os.ReadFile(page)
	for _, want := range []string{"plant/state", site.Host4.String(), "EUR", "as in the other sections"} {
		if !strings.Contains(string(text), want) {
			t.Errorf("no %q in the page: %v", want, err)
		}
	}

	// When the capture buffer overflows, each packet is counted exactly once, as replayed or as dropped.
	const sent = 1000
	alone := l.AddNode("alone")
	p, lo := startLiveReplay(alone, "lo")
	_ = p.Cmd.Process.Signal(syscall.SIGSTOP)
	lab.Eventually(t, lab.HangGuard, func() string {
		stat, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", p.Cmd.Process.Pid))
		return lab.MissingUnless(strings.Contains(string(stat), ") T "), "not stopped")
	})
	if err := alone.Inside(func() error {
		c, err := net.ListenPacket("udp4", "127.0.0.1:0")
		if err != nil {
			return err
		}
		defer c.Close()
		for i, body := 0, make([]byte, 60_000); i < sent && err == nil; i++ {
			_, err = c.WriteTo(body, c.LocalAddr())
		}
		return err
	}); err != nil {
		t.Fatal(err)
	}
	_ = p.Cmd.Process.Signal(syscall.SIGCONT)
	if r := lo(syscall.SIGTERM); r.Live.Dropped == 0 || r.Identical+r.Live.Dropped != sent || !strings.Contains(p.Log.String(), "of 1,000 packets") {
		t.Errorf("%d replayed and %d dropped of %d", r.Identical, r.Live.Dropped, sent)
	}
}
