package packaging

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netns"
	"golang.org/x/sync/errgroup"
)

// These bounds are in bytes, and lie 10 % above the highest measured figures. Resident memory includes the
// program's file of 25 MB, as far as the host's kernel maps it.
const (
	maxSlimFlash = 10_630_000
	maxSlimIdle  = 29_300_000
	maxSlimBusy  = 35_200_000
	maxSlimFull  = 40_500_000
)

// A router must have room for the installed files. The size of a package would mostly measure its compressor.
func TestSlimSize(t *testing.T) {
	built(t, "mipsle-slim")
	control, _ := unpackIPK(t, ipkPath(cpus["mipsle"].ipk))
	wantAtMost(t, "the estimate for JFFS2", 1024*neededRoom(t, control+"/preinst"), maxSlimFlash)
}

// What the slim build lacks it names.
func TestSlimRefuses(t *testing.T) {
	a, dir := built(t, "mipsle-slim"), t.TempDir()
	native := built(t, runtime.GOARCH).binary
	run(t, native, "keygen", dir+"/key")
	rest := fmt.Sprintf("[[peer]]\nname = 'peer'\nfingerprint = %q\nendpoint = '127.0.0.1:1'\nallowed = ['10.2.0.0/24']\n",
		run(t, native, "keygen", dir+"/other"))
	refuses := func(word string, args ...string) {
		out, err := exec.Command("timeout", slices.Concat([]string{"10m"}, a.emulator, []string{a.binary}, args)...).CombinedOutput()
		if err == nil || !bytes.Contains(out, []byte("slim")) || !bytes.Contains(out, []byte(word)) {
			t.Errorf("%v ends with %v, want a refusal that names the slim build and %q: %s", args, err, word, out)
		}
	}
	const end = "\n[terminate]\nprefixes = ['10.1.0.1/32']"
	for word, line := range map[string]string{
		"metrics": "metrics = '127.0.0.1:9476'" + end, "http": "http = '127.0.0.1:9477'" + end, "[terminate]": end, "[vm]": "[vm]\naddress = ['10.3.0.1/24']",
	} {
		write(t, dir+"/sheaf.toml", fmt.Sprintf("key = 'key'\ncontrol = '%s/sock'\n%s\n%s", dir, line, rest))
		refuses(word, "up", "-c", dir+"/sheaf.toml")
	}
	refuses("inspect", "inspect", "../testdata/fanout-10-ipv6.pcap.gz")
	for _, flag := range []string{"--html", "--out"} {
		refuses("sheaf: ", "replay", flag, dir+"/out"+flag, "../testdata/fanout-10-ipv6.pcap.gz")
	}
}

func wantAtMost(t *testing.T, what string, got, most int) {
	t.Helper()
	t.Logf("%s: %.2f MB", what, float64(got)/1e6)
	if got > most {
		t.Errorf("%s: %d bytes, more than %d", what, got, most)
	}
}

// A slim gateway on mipsle carries 1,000 connections through its device, each with a topic of
// its own and messages both ways. Idle is with its peer up.
func TestSlimMemory(t *testing.T) {
	router, centre := joinRouters(t, "mipsle-slim")
	conns := router.connect(centre, mqttPort, 1)
	own, qemu := router.resident()
	wantAtMost(t, fmt.Sprintf("idle, beside %d MB of qemu's", qemu/1e6), own, maxSlimIdle)

	conns = append(conns, router.connect(centre, mqttPort, 999)...)
	most := 0
	for round := range 8 {
		converse(t, conns, round)
		if round == 3 { // status takes memory, too
			await(t, "sh", "-c", `"$0" status --json --control "$1" | grep plant/`, centre.binary, router.path("sock"))
		}
		own, qemu = router.resident()
		most = max(most, own)
	}
	wantAtMost(t, fmt.Sprintf("1,000 connections, beside %d MB of qemu's", qemu/1e6), most, maxSlimBusy)

	for _, c := range []net.Conn{conns[0], router.connect(centre, bulkPort, 1)[0]} {
		fillLane(t, c)
	}
	own, _ = router.resident()
	wantAtMost(t, "with full models and histories as well", own, maxSlimFull)
}

// These ports select the two lanes.
const mqttPort, bulkPort = "1883", "8000"

// fillLane takes a lane's models and histories to their limits in both directions. Short
// hexadecimal messages earn the largest model, and 3 MB of long ones fill the history.
func fillLane(t *testing.T, c net.Conn) {
	t.Helper()
	random := rand.NewChaCha8([32]byte{})
	for _, size := range []int{100, 8000} {
		for range 200 {
			noise := make([]byte, size)
			random.Read(noise)
			body := fmt.Appendf(nil, "\x00\x04fill%x", noise)
			want := append(binary.AppendUvarint([]byte{0x30}, uint64(len(body))), body...)
			if _, err := c.Write(want); err != nil {
				t.Fatal(err)
			}
			got := make([]byte, len(want))
			if _, err := io.ReadFull(c, got); err != nil || !bytes.Equal(got, want) {
				t.Fatalf("the echo of %d bytes differs: %v", len(want), err)
			}
		}
	}
}

func TestARMCarries(t *testing.T) {
	router, centre := joinRouters(t, "armv7")
	conns := router.connect(centre, mqttPort, 20)
	for round := range 3 {
		converse(t, conns, round)
	}
}

// guestBase is where qemu is told to put the 4 GiB that a program of 32 bits can address.
const guestBase = 1 << 44

// A routerHost is a network namespace with a gateway that has a device.
type routerHost struct {
	artifacts
	t                    *testing.T
	ns, dir, fingerprint string
	wan, address         string
	pid                  int
	// subnets is added to the allowed list of the peer, and address6 to the TUN interface.
	subnets, address6 string
}

func (h *routerHost) path(name string) string { return filepath.Join(h.dir, name) }

// joinRouters starts a gateway of a target, and one of this machine's that it calls.
func joinRouters(t *testing.T, target string) (router, centre *routerHost) {
	router, centre = newRouters(t, target)
	centre.start(router, "")
	router.start(centre, fmt.Sprintf("endpoint = '%s:4747'", centre.wan))
	return router, centre
}

// newRouters is like joinRouters, but starts no gateway.
func newRouters(t *testing.T, target string) (router, centre *routerHost) {
	router, centre = &routerHost{artifacts: built(t, target)}, &routerHost{artifacts: built(t, runtime.GOARCH)}
	for i, h := range []*routerHost{router, centre} {
		h.t, h.dir, h.ns = t, t.TempDir(), fmt.Sprintf("router-%d-%s-%d", os.Getpid(), target, i)
		h.wan, h.address = fmt.Sprint("192.0.2.", i+1), fmt.Sprintf("10.%d.0.1", i+1)
		h.fingerprint = run(t, centre.binary, "keygen", h.path("key"))
		run(t, "ip", "netns", "add", h.ns)
		t.Cleanup(func() { run(t, "ip", "netns", "del", h.ns) })
	}
	run(t, "ip", "-n", router.ns, "link", "add", "wan", "type", "veth", "peer", "name", "wan", "netns", centre.ns)
	return router, centre
}

func (h *routerHost) start(peer *routerHost, endpoint string) {
	t := h.t
	run(t, "ip", "-n", h.ns, "address", "add", h.wan+"/24", "dev", "wan")
	run(t, "ip", "-n", h.ns, "link", "set", "wan", "up")
	write(t, h.path("sheaf.toml"), fmt.Sprintf(`key = "key"
control = %q
listen = ":4747"
stall = "1m" # an emulator on a busy machine
[tun]
address = ["%s/24", %s]
[[peer]]
name = "peer"
fingerprint = %q
allowed = [%q, %s]
reach = ["gateway", "local"]
%s
`, h.path("sock"), h.address, h.address6, peer.fingerprint, peer.address, peer.subnets, endpoint))
	var log bytes.Buffer
	cmd := exec.Command("ip", slices.Concat([]string{"netns", "exec", h.ns}, h.emulator, []string{h.binary, "up", "-c", h.path("sheaf.toml")})...)
	// An inherited GOGC or GOMEMLIMIT would replace the gateway's own settings, and change the memory that is measured.
	cmd.Env = append(os.Environ(), "GOGC=", "GOMEMLIMIT=", fmt.Sprintf("QEMU_GUEST_BASE=%#x", guestBase))
	cmd.Stderr = &log
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	h.pid = cmd.Process.Pid
	t.Cleanup(func() {
		cmd.Process.Kill()
		cmd.Wait()
		if t.Failed() {
			t.Logf("%s:\n%s", h.ns, &log)
		}
	})
	if _, err := out.Read(make([]byte, 1)); err != nil {
		t.Fatalf("%s is not up: %v", h.ns, err)
	}
}

// inside calls f n times, twenty at once, on threads in the namespace.
func (h *routerHost) inside(n int, f func(i int) error) {
	h.t.Helper()
	ns, err := netns.GetFromName(h.ns)
	if err != nil {
		h.t.Fatal(err)
	}
	defer ns.Close()
	all, failed := errgroup.WithContext(h.t.Context())
	all.SetLimit(20)
	for i := 0; i < n && failed.Err() == nil; i++ {
		all.Go(func() error {
			runtime.LockOSThread() // for good: the thread ends with the goroutine
			if err := netns.Set(ns); err != nil {
				return err
			}
			return f(i)
		})
	}
	if err := all.Wait(); err != nil {
		h.t.Fatal(err)
	}
}

// connect returns n connections to a port at the peer, where all is sent back.
func (h *routerHost) connect(peer *routerHost, port string, n int) (conns []net.Conn) {
	var l net.Listener
	peer.inside(1, func(int) (err error) {
		l, err = (&net.ListenConfig{KeepAlive: -1}).Listen(h.t.Context(), "tcp4", net.JoinHostPort(peer.address, port))
		return err
	})
	defer l.Close()
	go func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			go func() {
				defer c.Close()
				io.Copy(c, struct{ io.Reader }{c}) // without splice(2) and its pipes
			}()
		}
	}()
	conns = make([]net.Conn, n)
	h.inside(n, func(i int) (err error) {
		for range 60 { // while the peer is not up
			if conns[i], err = (&net.Dialer{KeepAlive: -1, Timeout: 15 * time.Second}).Dial("tcp4", l.Addr().String()); err == nil {
				h.t.Cleanup(func() { conns[i].Close() })
				break
			}
			time.Sleep(5 * time.Second)
		}
		return err
	})
	converse(h.t, conns, 0) // all are accepted before the listener goes
	return conns
}

// converse has each connection publish a reading, some with a blob, and get it back.
func converse(t *testing.T, conns []net.Conn, round int) {
	t.Helper()
	random := rand.New(rand.NewPCG(uint64(round), 0))
	for first := 0; first < len(conns); first += 100 {
		var sent [][]byte
		for i, c := range conns[first:min(first+100, len(conns))] {
			body := fmt.Appendf(nil, "\x00\x0aplant/%04d"+`{"round":%d,"celsius":%.2f,"state":"running"}`, first+i, round, 40*random.Float64())
			for i == 10 && len(body) < 1200 { // work for zstd
				body = binary.BigEndian.AppendUint64(body, random.Uint64()&0x8f8f8f8f8f8f8f8f)
			}
			sent = append(sent, append(binary.AppendUvarint([]byte{0x30}, uint64(len(body))), body...))
			if _, err := c.Write(sent[i]); err != nil {
				t.Fatal(err)
			}
		}
		for i, want := range sent {
			c, got := conns[first+i], make([]byte, len(want))
			c.SetReadDeadline(time.Now().Add(15 * time.Minute)) // as long as TCP tries
			if _, err := io.ReadFull(c, got); err != nil || !bytes.Equal(got, want) {
				t.Fatalf("connection %d: got %q, %v; sent %q", first+i, got, err, want)
			}
		}
	}
}

// resident returns the resident bytes in the emulated program's address space, its code and
// constants among them, and the rest: qemu and the code that it has translated.
func (h *routerHost) resident() (own, qemu int) {
	var from, to, kB int
	found := false
	for line := range strings.Lines(read(h.t, fmt.Sprintf("/proc/%d/smaps", h.pid))) {
		if name, _, _ := strings.Cut(line, " "); !strings.HasSuffix(name, ":") {
			fmt.Sscanf(name, "%x-%x", &from, &to)
		}
		inside := from >= guestBase && from < guestBase+1<<32
		found = found || inside && strings.Contains(line, h.binary)
		switch _, err := fmt.Sscanf(line, "Rss: %d", &kB); {
		case err != nil:
		case inside:
			own += kB << 10
		default:
			qemu += kB << 10
		}
	}
	if !found {
		h.t.Fatalf("%s is not where qemu was told to put it", h.binary)
	}
	return own, qemu
}
