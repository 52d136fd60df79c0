package display

import (
	"strings"
	"testing"
)

const longSubnet = "2001:db8:1234:5678:9abc:def0:1234:5600/120"

func peerTable(name string) *Table {
	table := NewTable("peer", "state", "last seen", "version", "subnets", "\twithout sheaf", "\twith sheaf", "\tratio", "address", "")
	table.Add("plant-7", "up", "3 s ago", "0.9.0", "10.1.0.0/16", "114.9 kB", "50.0 kB", "2.3x less", "10.99.0.2", "")
	table.Add(name, "down", "2 h 10 min ago", "0.8.0", "192.168.100.0/24, "+longSubnet, "1.2 GB", "999.9 MB", "1.2x less", "10.99.0.3, fd00:99::3", "")
	table.Add("(3 more)")
	return table
}

func TestTableContinuesBelow(t *testing.T) {
	got := NewBuffer(80)
	peerTable("pumping-station-north-east-17").Write(got)
	want := `
  peer                           state  last seen       version
  plant-7                        up     3 s ago         0.9.0
  pumping-station-north-east-17  down   2 h 10 min ago  0.8.0
  (3 more)

  peer                           subnets
  plant-7                        10.1.0.0/16
  pumping-station-north-east-17  192.168.100.0/24,
                                 2001:db8:1234:5678:9abc:def0:1234:5600/120
  (3 more)

  peer                           without sheaf  with sheaf      ratio
  plant-7                             114.9 kB     50.0 kB  2.3x less
  pumping-station-north-east-17         1.2 GB    999.9 MB  1.2x less
  (3 more)

  peer                           address
  plant-7                        10.99.0.2
  pumping-station-north-east-17  10.99.0.3, fd00:99::3
  (3 more)
`
	if got.String() != want {
		t.Errorf("got%s", got)
	}
}

func TestFittedTableLosesNothing(t *testing.T) {
	for _, name := range []string{"p", strings.Repeat("long-name", 7), strings.Repeat("温度", 20)} {
		table := peerTable(name)
		unlimited := strings.Join(table.Lines(0), "\n")
		for width := 1; width <= 250; width++ {
			lines := table.Lines(width)
			got := strings.Join(lines, "\n")
			for _, line := range lines {
				if width >= 10 && columns(line) > width {
					t.Fatalf("a line exceeds %d columns:\n%s", width, got)
				}
			}
			for _, r := range strings.Join(strings.Fields(unlimited), "") {
				if strings.Count(got, string(r)) < strings.Count(unlimited, string(r)) {
					t.Fatalf("in %d columns, a %q is missing:\n%s", width, r, got)
				}
			}
			for _, whole := range []string{longSubnet, "192.168.100.0/24", "fd00:99::3", "999.9 MB", "2.3x less"} {
				if width >= minWidth+len(columnGap+longSubnet) && !strings.Contains(got, whole) {
					t.Fatalf("in %d columns, %s is broken:\n%s", width, whole, got)
				}
			}
			if fits := width >= table.measure().width(); fits && got != unlimited {
				t.Fatalf("in %d columns, a table that fits has changed:\n%s", width, got)
			}
		}
	}
}

func TestTableKeepsAFingerprintWhole(t *testing.T) {
	const fingerprint = "8JAJD2R-NM787NC-0C5Y3K3-GHCNMTE-1Q15EE4-VAQ1K3W-GXJZY07-TDH31KQ"
	for _, value := range []string{fingerprint, fingerprint + ", " + fingerprint, `["` + fingerprint + `"]`} {
		table := NewTable("key", "value", "source")
		table.Add("hub.hub.fingerprint", value, "set for all sites")
		for width := 1; width <= 180; width++ {
			got := strings.Join(table.Lines(width), "\n")
			if strings.Count(got, fingerprint) != strings.Count(value, fingerprint) {
				t.Fatalf("%d columns break a fingerprint:\n%s", width, got)
			}
		}
	}
}
