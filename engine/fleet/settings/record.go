package settings

import (
	"errors"
	"io/fs"
	"net/netip"
	"path/filepath"
	"slices"

	"sheaf/engine/config"
	"sheaf/internal/base/durable"
	"sheaf/internal/base/versioned"
	"sheaf/tunnel"
)

// recordFormat has room for two documents in which every byte is escaped.
var recordFormat = versioned.Format{
	Version: 1, Layout: versioned.Line, MaxSize: 1 << 20, DirMode: 0o755, Permit: durable.Public,
}

// A record is the file in which a site keeps its hub's settings. The documents are strings, so that
// their hashes do not change.
type record struct {
	versioned.Version `json:"version"`
	// Local is the hash of the hubs in the site's own file when the record was written.
	Local string `json:"local"`
	// File lists those hubs, and Learned what the site knows better. A record may lack both.
	File    hubList `json:"file,omitempty"`
	Learned hubList `json:"learned,omitempty"`
	Source  string  `json:"source,omitempty"`
	Good    string  `json:"good,omitempty"`
	// Next holds settings that have not been confirmed. Why is empty while they are tried.
	Next string `json:"next,omitempty"`
	Why  string `json:"why,omitempty"`
	// Routes lists the hub's routes that the site has accepted.
	Routes []netip.Prefix `json:"routes,omitempty"`
}

// recordPath returns the file of a site's record, or "" if the gateway has no state directory. The name
// has the site's tunnel address, which tells gateways apart and outlasts a change of key.
func recordPath(c *config.Config) string {
	if c.StateFile != "" {
		return c.StateFile + durable.SettingsSuffix
	}
	state := config.StatePath(c, tunnel.Fingerprint{})
	if state == "" {
		return ""
	}
	dir := durable.FlashDir(filepath.Dir(state))
	addresses := c.Address
	if c.TUN != nil {
		addresses = c.TUN.Address
	} else if len(addresses) == 0 && c.VM != nil {
		addresses = c.VM.Address
	}
	return filepath.Join(dir, durable.SettingsName(config.List(addresses)))
}

// loadRecord returns the zero record if there is no file.
func loadRecord(path string) (record, error) {
	r, err := recordFormat.Read(path, parseRecord)
	if errors.Is(err, fs.ErrNotExist) {
		return record{}, nil
	}
	return r, err
}

func parseRecord(b []byte) (r record, err error) {
	if err := recordFormat.Unmarshal(b, &r); err != nil {
		return record{}, err
	}
	good, err := documentOf(r.Good).decode()
	if err != nil {
		return record{}, err
	}
	if len(good.Hubs) > 0 {
		r.Learned = good.Hubs
	}
	for _, hub := range r.Learned {
		if _, err := hub.Fingerprint.Parse(); err != nil {
			return record{}, err
		}
	}
	return r, nil
}

// fileHubs returns the hubs that the site's file had when the record was written, or nil if that is
// unknown. The list now has those of today. The hash alone can show that only endpoints have changed.
func (r *record) fileHubs(now hubList) hubList {
	if r.File != nil {
		return r.File
	}
	guess := slices.Clone(now)
	for i := range guess {
		if learned := r.Learned.find(guess[i]); learned != nil {
			guess[i].Endpoint = learned.Endpoint
		}
	}
	if guess.hash() != r.Local {
		return nil
	}
	return guess
}

// Forget deletes the settings that a site has stored, so that its next start uses the hubs of its file.
func Forget(c *config.Config) error {
	path := recordPath(c)
	if err := durable.Remove(path); path != "" && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

func (r record) save(path string) error {
	if path == "" {
		return errors.New("the gateway has no state directory: set state_file")
	}
	return recordFormat.Write(path, &r)
}

func documentOf(text string) *Document {
	if text == "" {
		return nil
	}
	return newDocument([]byte(text))
}

func textOf(d *Document) string {
	if d == nil {
		return ""
	}
	return string(d.text)
}
