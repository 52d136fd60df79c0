package refusal

import (
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"time"

	"sheaf/internal/base/durable"
	"sheaf/internal/base/versioned"
)

const (
	fileVersion = 1
	maxFileSize = 128 << 20 // This holds maxUnused subnets, and over twice as many in use.
)

// The file is public like the routing table, because the service that refuses the subnets at boot has no right to read
// other users' private files.
var fileFormat = versioned.Format{Version: fileVersion, MaxSize: maxFileSize, DirMode: 0o755, Permit: durable.Public}

// file is the stored form of a Guard, as JSON.
type file struct {
	versioned.Version `json:"version"`
	Subnets           []storedSubnet `json:"subnets"`
	Servers           []Server       `json:"servers,omitempty"`
}

type storedSubnet struct {
	Prefix netip.Prefix `json:"prefix"`
	Peer   string       `json:"peer,omitempty"`
	Map    bool         `json:"map,omitempty"`
	// Until is set only for a removed subnet.
	Until time.Time `json:"until,omitzero"`
}

// parseFile returns the content of a file, whose prefixes and servers are all valid.
func parseFile(text []byte) (*file, error) {
	var f file
	if err := fileFormat.Unmarshal(text, &f); err != nil {
		return nil, err
	}
	for _, s := range f.Subnets {
		if p := s.Prefix; !p.IsValid() || p != p.Masked() || p.Addr().Is4In6() || IsDefault(p) {
			return nil, fmt.Errorf("%v is not a subnet that can be refused", p)
		}
	}
	for _, s := range f.Servers {
		if !s.isValid() {
			return nil, fmt.Errorf("%v from %v is not a server that can be blocked", s.Address, s.From)
		}
	}
	return &f, nil
}

func (g *Guard) load() error {
	f, err := fileFormat.Read(g.path, parseFile)
	if g.path == "" || errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	g.servers = f.Servers
	now := time.Now()
	for _, stored := range f.Subnets {
		left := holdTime
		if !stored.Until.IsZero() {
			left = min(left, stored.Until.Sub(now)) // The clock may have been set back.
		}
		// Adding to now keeps its monotonic reading, so later steps of the clock have no effect.
		s := g.entry(stored.Prefix)
		s.peer = stored.Peer
		s.mapRange = stored.Map
		s.until = now.Add(max(left, 0))
		s.wasInUse = stored.Until.IsZero()
	}
	return nil
}

// Save writes the file if it is out of date.
func (g *Guard) Save() error {
	g.fileMu.Lock()
	defer g.fileMu.Unlock()
	return g.save()
}

// Move stores the subnets at another path from now on.
func (g *Guard) Move(path string) error {
	if g == nil {
		return nil
	}
	g.fileMu.Lock()
	defer g.fileMu.Unlock()
	old := g.path
	if old == "" || old == path {
		return nil
	}
	g.path = path
	g.markUnsaved()
	if err := g.save(); err != nil {
		return err
	}
	return Delete(old)
}

// Delete removes the file at path, if there is one.
func Delete(path string) error {
	if err := durable.Remove(path); path != "" && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// save does the work of Save. The caller holds fileMu.
func (g *Guard) save() error {
	if g.path == "" {
		return nil
	}
	f, unsaved := g.snapshot()
	if !unsaved {
		return nil
	}
	err := f.write(g.path)
	if err != nil {
		g.markUnsaved()
	}
	return err
}

func (g *Guard) markUnsaved() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.unsaved = true
}

// snapshot returns the file's new content if it has changed, and considers it saved.
func (g *Guard) snapshot() (f file, unsaved bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.unsaved {
		return f, false
	}
	g.unsaved = false
	f.Servers = g.servers
	now := time.Now()
	for p, s := range g.subnets.All() {
		stored := storedSubnet{Prefix: p, Peer: s.peer, Map: s.mapRange}
		if !s.inUse() && !s.mapRange {
			stored.Until = now.Add(s.until.Sub(now)).UTC() // This follows steps of the clock.
		}
		if !IsDefault(p) {
			f.Subnets = append(f.Subnets, stored)
		}
	}
	return f, true
}

func (f *file) write(path string) error {
	text, err := fileFormat.Marshal(f)
	if err != nil {
		return err
	}
	if len(text) > maxFileSize {
		return fmt.Errorf("%s: %d subnets exceed the limit of %d MiB", path, len(f.Subnets), maxFileSize>>20)
	}
	return fileFormat.WriteText(path, text)
}
