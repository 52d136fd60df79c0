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

	"sheaf/engine/logs/logtest"
	"sheaf/tools/replay"
)

// listen starts `sheaf replay --live`. report sends a signal, if it is not 0, and waits for the end.
func (n *node) listen(args ...string) (p *process, report func(syscall.Signal) replay.Report) {
	t := n.lab.t
	var out logtest.Buffer
	cmd := n.command(sheaf(t), append([]string{"replay", "--json", "--live"}, args...)...)
	cmd.Stdout = &out
	p = launch(t, "replay --live "+args[0], cmd)
	eventually(t, hangGuard, func() string { return missingUnless(strings.Contains(p.log.String(), "listening on"), "not listening") })
	return p, func(sig syscall.Signal) (r replay.Report) {
		t.Helper()
		_ = cmd.Process.Signal(sig)
		eventually(t, hangGuard, func() string { return missingUnless(!p.running(), p.name+" does not end") })
		if err := json.Unmarshal([]byte(out.String()), &r); err != nil || !r.Exact() || r.Live == nil || (p.err == nil) != (sig != 0) {
			t.Fatalf("%s: %v, %v\n%s", p.name, p.err, err, &out)
		}
		return r
	}
}

// sheaf replay --live analyses traffic on a router that runs no gateway.
func TestReplayLive(t *testing.T) {
	sideBySide(t)
	l := newLab(t, 2)
	l.plainRoutes(true)
	l.broker().mosquitto()
	site, page := l.clients(), filepath.Join(l.dir, "report.html")
	_, lan := site.gw.listen("lan0", "--html", page, "--price", "4 EUR/GB")
	_, wan := site.gw.listen("wan0")
	begun := time.Now()
	site.lan.run("mosquitto_pub", "-h", l.broker().host4.String(), "-t", "plant/state", "-m", "running", "-q", "1", "--repeat", "20")
	time.Sleep(time.Second) // The report must include this idle time.
	least := time.Since(begun).Seconds()
	site.gw.ip("link del wan0")
	for wantErr, r := range map[string]replay.Report{"": lan(syscall.SIGINT), "was removed": wan(0)} {
		mqtt := r.Protocols["mqtt"]
		if mqtt == nil || mqtt.Names["PUBLISH"].MessagesUp < 20 || mqtt.Names["PUBACK"].MessagesDown < 20 || r.Seconds < least || !strings.Contains(r.Error, wantErr) {
			t.Errorf("after %.1f s: %+v", least, r)
		}
	}
	text, err := os.ReadFile(page)
	for _, want := range []string{"plant/state", site.host4.String(), "EUR", "current setting"} {
		if !strings.Contains(string(text), want) {
			t.Errorf("no %q in the page: %v", want, err)
		}
	}

	// When the capture buffer overflows, each packet is counted exactly once, as replayed or as dropped.
	const sent = 1000
	alone := l.node("alone")
	p, lo := alone.listen("lo")
	_ = p.cmd.Process.Signal(syscall.SIGSTOP)
	eventually(t, hangGuard, func() string {
		stat, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", p.cmd.Process.Pid))
		return missingUnless(strings.Contains(string(stat), ") T "), "not stopped")
	})
	if err := alone.inside(func() error {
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
	_ = p.cmd.Process.Signal(syscall.SIGCONT)
	if r := lo(syscall.SIGTERM); r.Live.Dropped == 0 || r.Identical+r.Live.Dropped != sent || !strings.Contains(p.log.String(), "of 1,000 packets") {
		t.Errorf("%d replayed and %d dropped of %d", r.Identical, r.Live.Dropped, sent)
	}
}
