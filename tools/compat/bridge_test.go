package compat

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"sheaf/internal/base/mqttpacket"
	"sheaf/internal/testbed/porttest"
)

const bridgeFile = "etc/mosquitto/conf.d/sheaf-bridge.conf"

// keptOptions are the starts of the lines that decide where a bridge connects, what it forwards and which queue it uses.
var keptOptions = []string{"connection ", "address ", "remote_", "local_clientid ", "topic ", "bridge_max_packet_size "}

// A bridgePair is a pair whose site has mosquitto's files, and a script that only reports mosquitto's release.
type bridgePair struct{ *pair }

func newBridgePair(t *testing.T, old, next *build) bridgePair {
	p := bridgePair{newPair(t, old, next, "quic")}
	writeFile(t, p.dir, "etc/passwd", "mosquitto:x:0:0::/:/bin/false\n")
	writeFile(t, p.dir, "etc/mosquitto/mosquitto.conf", "listener 1883\npersistence_location /etc/mosquitto/\ninclude_dir /etc/mosquitto/conf.d\n")
	must(t, os.Mkdir(p.path("etc/mosquitto/conf.d"), 0o700))
	must(t, os.Chmod(writeFile(t, p.dir, "etc/mosquitto/bin/mosquitto", "#!/bin/sh\necho mosquitto version 2.0.18\n"), 0o700))
	if _, err := p.confine(t, "true"); err != nil {
		t.Skipf("needs user namespaces: %v", err)
	}
	return p
}

// confine runs a command that sees a directory of the test as /etc, and none of the host's services or processes.
func (p bridgePair) confine(t *testing.T, command ...string) (string, error) {
	const script = `mount -t tmpfs none /run && mount --bind etc /etc && mount -t tmpfs none /proc && PATH=/etc/mosquitto/bin:$PATH exec "$@"`
	return run(t.Context(), p.dir, "unshare", append([]string{"--map-root-user", "--mount", "sh", "-c", script, "sh"}, command...)...)
}

// bridge runs the first "sheaf bridge" of a site, and returns its output.
func (p bridgePair) bridge(t *testing.T, b *build, flags ...string) (string, error) {
	command := []string{
		b.program, "bridge", "-c", "site.toml", "--client-id", "depot", "--user", "site",
		"--password-file", writeFile(t, p.dir, "password", "secret\n"), "--out", "site/#", "--in", "cmd/all/#", "--max-size", "64KiB",
	}
	return p.confine(t, append(command, flags...)...)
}

// checkBridge requires next to take over the mosquitto file that old has written, with all its values.
// The old release must also take over the file of next.
func checkBridge(t *testing.T, old, next *build) []string {
	return slices.Concat(takeOverBridge(t, "upgrade", old, next), takeOverBridge(t, "rollback", next, old))
}

func takeOverBridge(t *testing.T, step string, writer, reader *build) []string {
	const format = 2
	p := newBridgePair(t, writer, reader)
	written, err := p.bridge(t, writer)
	must(t, err)
	if !strings.Contains(written, fmt.Sprintf(`"sheaf bridge" (version %d,`, format)) {
		t.Fatalf("the file does not have format %d:\n%s", format, written)
	}
	writeFile(t, p.dir, bridgeFile, written)

	var breaks report
	repeated, err := p.confine(t, reader.program, "bridge", "-c", "site.toml")
	breaks.add(step+": repeating the command", err)
	for _, start := range keptOptions {
		lines := slices.DeleteFunc(strings.Split(written, "\n"), func(line string) bool { return !strings.HasPrefix(line, start) })
		if len(lines) == 0 {
			t.Fatalf("no line starts with %q:\n%s", start, written)
		}
		for _, line := range lines {
			if !strings.Contains(repeated, "\n"+line+"\n") {
				breaks.add(step+": "+line, fmt.Errorf("it is missing from:\n%s", repeated))
			}
		}
	}
	return breaks
}

var recordedPort = regexp.MustCompile(`"port": \d+`)

// installBridge installs a bridge to a broker that echoes, and returns the address of the gateway's relay.
func (p bridgePair) installBridge(t *testing.T, b *build) string {
	p.edit(t, "hub", p.server, server(t, nil, acceptAndEcho))
	if _, err := p.bridge(t, b, "--install"); err == nil || !strings.Contains(err.Error(), "no working service") {
		t.Fatalf("the installation should end before mosquitto's restart: %v", err)
	}
	p.requireFormat(t, "site.bridge", 1)
	// The command has chosen its first port, which another program may have.
	relay := porttest.Free(t)
	_, port, _ := net.SplitHostPort(relay)
	writeFile(t, p.dir, "site.bridge", recordedPort.ReplaceAllString(readFile(t, p.path("site.bridge")), `"port": `+port))
	return relay
}

// checkBridgeRelay requires each build's site to relay the bridge that the other build has installed, to that build's hub.
func checkBridgeRelay(t *testing.T, old, next *build) []string {
	var breaks report
	for _, h := range handovers(old, next) {
		p := newBridgePair(t, old, next)
		relay := p.installBridge(t, h.writer)
		hub, site := p.start(t, h.writer, "hub"), p.start(t, h.reader, "site")
		must(t, site.awaitPeer(t))
		breaks.add(h.name+": a message", publishAsBridge(relay, reading, reading))
		repeated, err := p.confine(t, h.reader.program, "bridge", "-c", "site.toml")
		if err == nil && !strings.Contains(repeated, "\naddress "+p.entry+"\n") {
			err = fmt.Errorf("the central broker is missing from:\n%s", repeated)
		}
		breaks.add(h.name+": the installed file", err)
		site.stop()
		hub.stop()
	}
	return breaks
}

// These are MQTT packets. The site's state is on a topic of the bridge's commands.
const (
	reading       = "\x30\x0d\x00\x07plant/121.5"
	retainedState = "\x31\x13\x00\x0dcmd/all/valveopen"
	liveState     = "\x30\x13\x00\x0dcmd/all/valveopen"
)

// checkRetained requires each build's relay to know which retained messages the site has published through the other
// build. When the central broker repeats one on a later connection, the relay clears its retain flag.
func checkRetained(t *testing.T, old, next *build) []string {
	var breaks report
	for _, h := range handovers(old, next) {
		p := newBridgePair(t, old, next)
		p.extend(t, "site", "state_file = \"state\"\n")
		relay := p.installBridge(t, h.writer)
		hub := p.start(t, h.writer, "hub")
		publishState := func(b *build, want string) error {
			site := p.start(t, b, "site")
			defer site.stop()
			must(t, site.awaitPeer(t))
			return publishAsBridge(relay, retainedState, want)
		}
		must(t, publishState(h.writer, retainedState))
		if stored := readFile(t, p.path("site.retained")); !strings.HasPrefix(stored, "sheaf retained 1\n") {
			t.Fatalf("the file does not have format 1: %q", stored)
		}
		breaks.add(h.name, publishState(h.reader, liveState))
		hub.stop()
	}
	return breaks
}

// acceptAndEcho serves an MQTT client by accepting its login, and sending back whatever follows.
func acceptAndEcho(c net.Conn) {
	r := bufio.NewReader(c)
	if _, err := mqttpacket.Read(r, mqttpacket.CONNECT); err == nil {
		c.Write(mqttpacket.Append(nil, mqttpacket.CONNACK, 0, 0, 0))
		io.Copy(c, r)
	}
}

// publishAsBridge logs in through a gateway's relay, sends a packet, and checks the packet that returns.
func publishAsBridge(relay, packet, want string) error {
	const connect = "\x10\x11\x00\x04MQTT\x04\x00\x00\x1e\x00\x05depot"
	c, err := net.DialTimeout("tcp", relay, hangGuard)
	if err != nil {
		return err
	}
	defer c.Close()
	c.SetDeadline(time.Now().Add(hangGuard))
	if _, err := io.WriteString(c, connect); err != nil {
		return err
	}
	if _, err := mqttpacket.Read(bufio.NewReader(c), mqttpacket.CONNACK); err != nil {
		return err
	}
	if _, err := io.WriteString(c, packet); err != nil {
		return err
	}
	got := make([]byte, len(want))
	if _, err := io.ReadFull(c, got); err != nil {
		return err
	}
	return difference(want, string(got))
}
