//go:build linux

package e2e

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"sheaf/e2e/internal/lab"
)

// These failure tests cover local problems: exhausted resources and a hostile host on the LAN.

// setResourceLimit sets a soft limit of the running process, until undo.
func setResourceLimit(g *lab.Gateway, resource int, to uint64) (undo func()) {
	l, pid := g.Site.Router.Lab, g.Cmd.Process.Pid
	var old unix.Rlimit
	l.OrFatal(unix.Prlimit(pid, resource, nil, &old))
	l.OrFatal(unix.Prlimit(pid, resource, &unix.Rlimit{Cur: to, Max: old.Max}, nil))
	return func() { l.OrFatal(unix.Prlimit(pid, resource, &old, nil)) }
}

// wantUnaffected runs traffic during a failure, and checks that the traffic is unaffected.
func (l faultLab) wantUnaffected(fault func()) {
	c := startChecked(l.Lab, acknowledged)
	defer c.close()
	if len(l.Sites) > 2 {
		defer bystander(l.Lab, l.gateways[2])()
	}
	fault()
	c.awaitProgress(time.Now())
	sheaf, plain := c.finish()
	lab.WantFaultless(l.T, sheaf)
	lab.ObserveTime(l.T, "worst latency", sheaf.Latency.Max, plain.Latency.Max)
}

// Traffic is unaffected when the disk with the gateway's log and configuration is full. --save reports the
// error and leaves the file intact. Logging and --save work again once there is space.
func TestFullDisk(t *testing.T) {
	lab.Parallel(t)
	l := newFaultLab(t, 2)
	g := l.gateways[0]
	g.Terminate()
	// The tmpfs is in the gateway's private mount namespace, and disappears when it exits.
	disk := filepath.Join(l.Dir, "disk")
	g.Process = lab.Launch(t, g.Name, g.Site.Router.Command("sh", "-ec",
		`mkdir "$0"; mount -t tmpfs -o size=256k disk "$0"; cd "$0"; cp -p ../gw1.toml ../gw1.key .; exec "$1" up -c gw1.toml >>log 2>&1`, disk, lab.Sheaf(t)))
	l.WaitUp(l.gateways...)
	pid := fmt.Sprint(g.Cmd.Process.Pid)
	there := filepath.Join("/proc", pid, "root", disk)
	read := func(name string) string {
		b, err := os.ReadFile(filepath.Join(there, name))
		l.OrFatal(err)
		return string(b)
	}
	save := func(subnet string) ([]byte, error) {
		return exec.Command("nsenter", "-m", "-t", pid, lab.Sheaf(t), "route", "add", subnet, "gw2", "--control", g.Control, "--save", disk+"/gw1.toml").CombinedOutput()
	}
	before := read("gw1.toml")
	l.wantUnaffected(func() {
		if os.WriteFile(there+"/log", make([]byte, 1<<20), 0) == nil {
			t.Fatal("the disk is not full")
		}
		if out, err := save("10.7.0.0/24"); err == nil || !bytes.Contains(out, []byte("was not saved")) || !bytes.Contains(out, []byte("no space left")) {
			t.Errorf("--save: %v: %s", err, out)
		}
		// The files are the configuration, the key, the log and the record of the subnets.
		if files, _ := os.ReadDir(there); read("gw1.toml") != before || len(files) != 4 || !strings.HasSuffix(files[3].Name(), ".subnets") {
			t.Errorf("--save leaves %v, and\n%s", files, read("gw1.toml"))
		}
		l.OrFatal(g.Cmd.Process.Signal(syscall.SIGHUP)) // This makes the gateway write to its log.
		time.Sleep(3 * time.Second)
		lab.WantNothingLost(t, g)
	})
	l.OrFatal(os.Truncate(there+"/log", 0), g.Cmd.Process.Signal(syscall.SIGHUP))
	lab.Eventually(t, lab.HangGuard, func() string {
		return lab.MissingUnless(strings.Contains(read("log"), "reloaded"), "the log does not go on")
	})
	if out, err := save("10.8.0.0/24"); err != nil || !strings.Contains(read("gw1.toml"), "10.8.0.0/24") {
		t.Errorf("--save with room: %v: %s", err, out)
	}
}

// The broker's gateway runs out of file descriptors for 3 s, and then recovers. Existing connections are
// unaffected. New ones succeed through a TUN interface, but [terminate] rejects them meanwhile.
func TestNoDescriptors(t *testing.T) {
	lab.ParallelUnlimited(t)
	for _, end := range []string{"device", "terminate"} {
		t.Run(end, func(t *testing.T) {
			lab.Parallel(t)
			l := faultLab{Lab: lab.New(t, 2)}
			l.Broker().StartMosquitto()
			o := map[string]lab.TunnelOptions{"terminate": userspaceOptions(l.Lab)}[end]
			o.Top = `carrier = ["tls"]` // Each lane of this transport needs a descriptor.
			l.gateways = l.Tunnel(o)
			g := l.gateways[1]
			publish := func() error {
				_, err := l.Clients().LAN.Try("timeout", "20", "mosquitto_pub", "-h", l.Broker().Host4.String(), "-q", "1", "-t", "a", "-m", "b")
				return err
			}
			l.wantUnaffected(func() {
				undo := setResourceLimit(g, unix.RLIMIT_NOFILE, 0)
				// Trigger everything that needs a descriptor: the listeners, a reload and an address change.
				control, err := net.Dial("unix", g.Control)
				l.OrFatal(err)
				defer control.Close()
				peer, err := l.Clients().Router.Dial(l.Clients().WAN4)(t.Context(), "tcp", g.Site.WAN4.String()+":4747")
				l.OrFatal(err, g.Cmd.Process.Signal(syscall.SIGHUP))
				defer peer.Close()
				g.Site.Router.IP("addr add 172.17.0.1/30 dev lan0", "addr del 172.17.0.1/30 dev lan0")
				if err := publish(); (err == nil) != (end == "device") {
					t.Errorf("a new connection: %v", err)
				}
				used := g.CPUTime()
				time.Sleep(3 * time.Second)
				// A loop that retries without pausing would use all three seconds.
				lab.WantAtMost(t, "CPU seconds without descriptors", (g.CPUTime() - used).Seconds(), 1)
				undo()
				l.OrFatal(publish())
				lab.WantNothingLost(t, l.gateways...)
			})
			if !strings.Contains(g.Log.String(), "too many open files") {
				t.Error("the log does not tell")
			}
			restart(syscall.SIGTERM, 0, l.gateways[0]) // The listener must still accept peers.
			l.WaitUp(l.gateways...)
		})
	}
}

// outOfMemory matches the ways in which the Go runtime dies when mmap fails. The last one does
// not mention memory: Go's garbage collector does not check the allocation of its
// span queue (newSpanSPMC in runtime/mgcmark_greenteagc.go), and then writes to address zero.
var outOfMemory = regexp.MustCompile(`out of memory|cannot allocate memory|pthread_create failed|` +
	`addr=0x0\n\ngoroutine .*\nruntime\.\(\*spanQueue\)\.tryDrain`)

// Traffic resumes after a gateway runs out of memory, crashes and is restarted.
func TestNoMemory(t *testing.T) {
	lab.Parallel(t)
	l := newFaultLab(t, 3)
	g := l.gateways[0]
	l.runFault(func() {
		setResourceLimit(g, unix.RLIMIT_AS, 0)
		for i := 0; i < 3000 && g.Running(); i++ { // Each control connection allocates memory.
			if c, err := net.Dial("unix", g.Control); err == nil {
				defer c.Close()
				c.SetDeadline(time.Now().Add(time.Second))
				c.Write(bytes.Repeat([]byte("GET"), 50_000))
			}
			time.Sleep(5 * time.Millisecond)
		}
		if g.Running() {
			t.Fatal("it did not die of that")
		}
		if said := g.Log.String(); !outOfMemory.MatchString(said) {
			t.Errorf("the gateway died of something else:\n%s", said)
		}
		restart(syscall.SIGKILL, downtime, g)
	}, acknowledged)
}

// floodFlows sends n packets from the clients' LAN to the broker's, at up to 4,000 per second. Each starts a new
// flow. It is a message with a new topic, a SYN, garbage, or a message that spoofs the third site's address.
func floodFlows(l *lab.Lab, n int, to netip.Addr) {
	var fd int
	l.OrFatal(l.Clients().LAN.Inside(func() (err error) {
		fd, err = unix.Socket(unix.AF_INET, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.IPPROTO_RAW)
		return err
	}))
	defer unix.Close(fd)
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	random := lab.RandomFor(fmt.Sprint(to, n))
	for i := range n {
		if i%40 == 0 {
			<-tick.C
		}
		p := make([]byte, 160)
		for at := 0; at < len(p); at += 8 {
			binary.BigEndian.PutUint64(p[at:], random.Uint64())
		}
		copy(p, []byte{0x45, 0, 0, 0, 0, 0, 0x40, 0, 64, unix.IPPROTO_TCP, 0, 0, 10, 1, p[14] | 0x80}) // The kernel fills in the length and checksum.
		copy(p[16:], to.AsSlice())
		if i%8 == 0 {
			p[9] = []byte{unix.IPPROTO_TCP, unix.IPPROTO_UDP, unix.IPPROTO_ICMP, p[20]}[p[21]%4]
		} else {
			binary.BigEndian.PutUint16(p[22:], 1883)
			p[32], p[33] = 5<<4, 0x18 // ACK, PSH
			copy(p[40:], fmt.Sprintf("\x30\x76\x00\x10%016x", random.Uint64()))
		}
		switch i % 8 {
		case 1:
			p, p[33] = p[:40], 0x02
		case 2:
			p[13] = 3
		}
		_ = unix.Sendto(fd, p, 0, &unix.SockaddrInet4{Addr: to.As4()}) // The test counts the packets that arrive.
	}
}

// A host floods its gateway. Both gateways stay within the peer's memory budget, and no spoofed packet gets
// through. Messages from the same site and from other sites keep flowing.
func TestHostileHost(t *testing.T) {
	const packets = 50_000 // This is several times the size of the flow table.
	l := newFaultLab(t, 3)
	to := l.Broker().Host(60)
	l.Broker().LAN.Run("nft", fmt.Sprintf(`add table ip seen; add chain ip seen in { type filter hook prerouting priority -300; };
		add counter ip seen spoofed; add rule ip seen in ip daddr %s ip saddr %s counter name spoofed; add rule ip seen in ip daddr %[1]s drop`, to, l.Sites[2].Net4))
	l.Clients().Router.Sysctl("net.ipv4.conf.lan0.rp_filter=0")
	before := []int{l.gateways[0].Memory(), l.gateways[1].Memory()}
	l.wantUnaffected(func() { floodFlows(l.Lab, packets, to) })
	for i, g := range l.gateways[:2] {
		p, grown := g.MustStatus().Peers[0], (g.Memory()-before[i])/1e6
		t.Logf("%s: %d MB more, %d packets sent, %d refused, %v of a processor", g.Name, grown, p.Sent.Packets, p.Refused, g.CPUTime())
		if grown > 67 {
			t.Errorf("%s: more than 64 MiB", g.Name)
		}
		if i == 0 && p.Sent.Packets < packets/4 || i == 1 && p.Refused == 0 {
			t.Errorf("%s: the flood did not get there", g.Name)
		}
	}
	if out := l.Broker().LAN.Run("nft", "list counter ip seen spoofed"); !strings.Contains(out, "packets 0 ") {
		t.Errorf("from addresses of another site: %s", out)
	}
}
