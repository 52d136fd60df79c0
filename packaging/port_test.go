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
	args := []string{"../tools/frames", "../testdata/odd.pcap", "../testdata/fanout-10-ipv6.pcap.gz", "../testdata/fanout-20-qos1-rtt40.pcap.gz", "../testdata/telemetry-40.pcap.gz"}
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

// These tests of the parsers can fail only where an int has 32 bits.
func TestParsersWith32Bits(t *testing.T) {
	gate(t)
	out := goFor(t, forARM, "test", "-exec=qemu-arm", "-vet=off", "-v", "-run=Past31Bits", "../parsers/amqp10", "../parsers/kafka", "../parsers/resp")
	if strings.Count(out, "--- PASS") != 3 {
		t.Errorf("not all have run:\n%s", out)
	}
}
