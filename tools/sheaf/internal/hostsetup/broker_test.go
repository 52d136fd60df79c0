package hostsetup

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"sheaf/tools/sheaf/internal/clitest"
)

const stockMosquitto = "# Place your local configuration in /etc/mosquitto/conf.d/\n\npersistence true\n\ninclude_dir /etc/mosquitto/conf.d\n"

// socketLine returns a line of /proc/net/tcp.
func socketLine(address, state string) string {
	at, digits := netip.MustParseAddrPort(address), ""
	for b := at.Addr().AsSlice(); len(b) > 0; b = b[4:] {
		digits += fmt.Sprintf("%08X", binary.NativeEndian.Uint32(b))
	}
	return fmt.Sprintf("   0: %s:%04X 00000000:0000 %s 00000000:00000000\n", digits, at.Port(), state)
}

func TestBrokerAdvice(t *testing.T) {
	var all strings.Builder
	at := []netip.AddrPort{netip.MustParseAddrPort("10.99.0.1:1883"), netip.MustParseAddrPort("10.99.0.1:4222"), netip.MustParseAddrPort("[fd99::1]:1883")}
	for _, contents := range []map[string]string{
		{mosquittoMain: stockMosquitto, mosquittoFile: "listener 1\n", "/proc/sys/net/ipv6/conf/lo/disable_ipv6": "0"},
		{mosquittoMain: stockMosquitto, "/etc/mosquitto/conf.d/mine.conf": "password_file /etc/mine\n"},
	} {
		for _, s := range newFakeHost(t, contents).brokers(at) {
			s.write(&all)
		}
	}
	clitest.Golden(t, "brokers", all.String())
}

func TestOnlyAnUnreachableBrokerGetsAdvice(t *testing.T) {
	for line, want := range map[string]int{
		socketLine("127.0.0.1:1883", "0A"): 1, socketLine("[::1]:1883", "0A"): 1, socketLine("0.0.0.0:1884", "0A"): 1, socketLine("10.99.0.1:1883", "01"): 1,
		socketLine("10.99.0.1:1883", "0A"): 0, socketLine("0.0.0.0:1883", "0A"): 0, socketLine("[::]:1883", "0A"): 0,
	} {
		h := newFakeHost(t, map[string]string{"/proc/net/tcp": "  sl  local_address rem_address   st\n" + line})
		if got := h.brokers([]netip.AddrPort{netip.MustParseAddrPort("10.99.0.1:1883")}); len(got) != want {
			t.Errorf("with %s: %v", line, got)
		}
	}
}

func FuzzParseSocket(f *testing.F) {
	f.Add("0100007F:075B")
	f.Fuzz(func(t *testing.T, text string) {
		if at, ok := parseSocket(text); ok && !at.IsValid() {
			t.Errorf("got %v", at)
		}
	})
}
