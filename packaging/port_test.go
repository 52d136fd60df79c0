package packaging

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// goFor runs a command of go's with variables set, so that it shares its cache with build.sh.
func goFor(t *testing.T, variables, command string, args ...string) string {
	t.Helper()
	return run(t, "env", slices.Concat(strings.Fields(variables), []string{"CGO_ENABLED=0", "go", command, "-trimpath", "-ldflags=-s -w"}, args)...)
}

const forARM, forMIPS = "GOARCH=arm GOARM=7", "GOARCH=mipsle GOMIPS=softfloat"

func TestOtherSystemsBuild(t *testing.T) {
	gate(t)
	for system, cpu := range map[string]string{"darwin": "arm64", "freebsd": "amd64", "windows": "amd64"} {
		t.Run(system, func(t *testing.T) {
			goFor(t, "GOOS="+system+" GOARCH="+cpu, "build", "-o", filepath.Join(t.TempDir(), "sheaf"), "../tools/sheaf")
		})
	}
}

// Builds of 32 bits, and the slim one, write the frames of this machine's at the same moments.
func TestSameFrames(t *testing.T) {
	gate(t)
	args := []string{"../tools/ci/frames", "../testdata/odd.pcap", "../testdata/fanout-10-ipv6.pcap.gz", "../testdata/fanout-20-qos1-rtt40.pcap.gz", "../testdata/telemetry-40.pcap.gz"}
	want := goFor(t, "", "run", args...)
	if strings.Count(want, "\tdefault\tup ") != len(args)-1 || strings.Contains(want, "\tfault") {
		t.Fatalf("not all captures were replayed:\n%s", want)
	}
	for variables, flags := range map[string][]string{forARM: {"-exec=qemu-arm"}, forMIPS: {"-exec=qemu-mipsel", "-tags=slim"}} {
		if got := goFor(t, variables, "run", append(flags, args...)...); got != want {
			t.Errorf("%s:\n%s\nexpected:\n%s", variables, got, want)
		}
	}
}

// A big-endian gateway exchanges packets with a little-endian one.
//
// qemu-user 7.2 leaves two things in the host's byte order. One is an empty attribute at the end of the
// kernel's link messages, so the test sets up the TUN interface in place of sheaf. The other is the segment
// size of UDP's offloads, so only TCP carries bulk data.
func TestBigEndianCarries(t *testing.T) {
	for transport, prepare := range map[string]string{
		"quic": "ip link set wan gso_max_segs 1",
		"tls":  "nft 'table ip wan { chain c { type filter hook input priority 0; udp dport 4747 reject; }; }'",
	} {
		t.Run(transport, func(t *testing.T) {
			router, centre := newRouters(t, "mips-slim")
			router.binary = router.path("plaintun")
			goFor(t, "GOARCH=mips GOMIPS=softfloat", "build", "-tags=slim,nethttpomithttp2", "-o", router.binary, "./testdata/plaintun")
			run(t, "ip", "netns", "exec", router.ns, "sh", "-ec",
				`ip tuntap add sheaf0 mode tun; ip link set sheaf0 up; ip address add "$0" peer "$1" dev sheaf0`, router.address, centre.address)
			run(t, "ip", "netns", "exec", centre.ns, "sh", "-ec", prepare)
			centre.start(router, "")
			router.start(centre, "endpoint = '"+centre.wan+":4747'")
			conns := router.connect(centre, mqttPort, 5)
			for round := range 10 {
				converse(t, conns, round)
			}
			contains(t, run(t, centre.binary, "status", "--json", "--control", centre.path("sock")), `"`+transport+`"`)
			if transport == "tls" {
				fillLane(t, router.connect(centre, bulkPort, 1)[0])
			}
		})
	}
}

// These tests of the parsers can fail only where an int has 32 bits.
func TestParsersWith32Bits(t *testing.T) {
	gate(t)
	out := goFor(t, forARM, "test", "-exec=qemu-arm", "-vet=off", "-v", "-run=Past31Bits", "../parsers/amqp10", "../parsers/kafka", "../parsers/resp")
	if strings.Count(out, "--- PASS") != 3 {
		t.Errorf("not all have run:\n%s", out)
	}
}
