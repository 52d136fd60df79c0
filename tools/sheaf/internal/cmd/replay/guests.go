package replay

import (
	"encoding/json"
	"fmt"
	"io"
	"net/netip"
	"regexp"

	"sheaf/engine"
	"sheaf/engine/config"
	"sheaf/engine/status"
	"sheaf/internal/base/usertext"
	"sheaf/tools/replay"
	"sheaf/tools/sheaf/internal/base/display"
)

// jsonList tells a JSON array of objects from a TOML table header.
var jsonList = regexp.MustCompile(`^\s*\[\s*[{\]]`)

// readGuests returns guest names by address. Each file is a gateway's configuration or the output
// of "sheaf port list --json". Only the latter includes leased addresses.
func readGuests(paths []string) (map[netip.Addr]string, error) {
	names := make(map[netip.Addr]string)
	for _, path := range paths {
		b, err := usertext.ReadFile(path, config.MaxFileSize)
		if err != nil {
			return nil, fmt.Errorf("--guests: %w", err)
		}
		before := len(names)
		if jsonList.Match(b) {
			err = addListed(names, b)
		} else {
			err = addConfigured(names, path)
		}
		if err != nil {
			return nil, fmt.Errorf("--guests %s: %w", path, err)
		}
		if len(names) == before {
			return nil, fmt.Errorf(
				"--guests %s: no guest in it has an address; for leased addresses, use the output of \"sheaf port list --json\"",
				path)
		}
	}
	return names, nil
}

// addListed adds the guests of a list of ports.
func addListed(names map[netip.Addr]string, b []byte) error {
	var ports []status.Port
	if err := json.Unmarshal(b, &ports); err != nil {
		return fmt.Errorf("expected a configuration or the output of \"sheaf port list --json\": %w", err)
	}
	for i := range ports {
		for _, a := range ports[i].Addresses {
			names[a] = ports[i].Name
		}
	}
	return nil
}

// addConfigured adds the guests of a configuration.
func addConfigured(names map[netip.Addr]string, path string) error {
	cfg, err := engine.LoadConfig(path)
	if err != nil {
		return err
	}
	ports, _ := config.InspectPorts(cfg) // Socket problems do not affect a replay.
	for i := range ports {
		for _, a := range ports[i].Addresses() {
			names[a] = ports[i].Name
		}
	}
	return nil
}

// writeReplayedGuests writes a table of at most limit guests.
func writeReplayedGuests(w io.Writer, p *replay.Report, limit int) {
	if len(p.Guests) == 0 {
		return
	}
	t := display.NewTable("by guest", "\tpackets", "\tin shared frames",
		"\twithout sheaf", "\tin frames", "\twith sheaf", "\tratio")
	for i := range p.Guests {
		g := &p.Guests[i]
		if i == limit {
			t.Add(fmt.Sprintf("(%s more)", display.Number(uint64(len(p.Guests)-limit))))
			break
		}
		t.Add(display.Escape(g.Name), display.Number(g.Packets), display.Number(g.Together),
			display.Size(float64(g.BytesIn)), display.Size(g.BytesFrames),
			display.Size(g.BytesWire), display.Ratio(float64(g.BytesIn), g.BytesWire))
	}
	t.Write(w)
}
