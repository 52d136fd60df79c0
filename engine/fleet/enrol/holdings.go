package enrol

import (
	"errors"
	"io"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"

	"sheaf/engine/config"
	"sheaf/engine/config/tabledir"
	"sheaf/internal/base/usertext"
	"sheaf/tunnel"
)

// A holding is what a peer has, or will have once its file is in effect.
type holding struct {
	prefixes []netip.Prefix
	keys     []tunnel.Fingerprint
	// guessed means that the file is invalid, so the prefixes may be wrong or incomplete.
	guessed bool
	// err says why the file cannot be read at all.
	err error
	// info identifies the version of the file that was read.
	info fs.FileInfo
}

// readHoldings returns the holding of every name that is taken in a peer directory. Unlike the
// gateway, it includes files that are invalid, empty, in conflict or writable by others, because
// each of those may be corrected. It reuses the previous holdings of unchanged files.
func readHoldings(directory string, previous map[string]holding) (map[string]holding, error) {
	// The final separator keeps a named pipe from blocking, and lets an NFS client revalidate the directory.
	entries, err := os.ReadDir(directory + string(filepath.Separator))
	if err != nil {
		return nil, err
	}
	all := make(map[string]holding, len(entries))
	for _, entry := range entries {
		if name, isPeer := tabledir.NameOf(entry.Name()); isPeer {
			all[name] = checkHolding(directory, name, previous[name])
		}
	}
	return all, nil
}

// checkHolding returns the holding of a name that is taken. That is the previous one if the file is unchanged.
func checkHolding(directory, name string, previous holding) holding {
	path := tabledir.Path(directory, name)
	info, err := os.Stat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, syscall.ELOOP), err == nil && !info.Mode().IsRegular():
		return holding{guessed: true} // A broken link or a directory still takes the name.
	case err != nil:
		return holding{guessed: true, err: err}
	case tabledir.Unchanged(previous.info, info):
		return previous
	}
	return readHolding(path, name, info)
}

func readHolding(path, name string, info fs.FileInfo) holding {
	f, err := os.Open(path)
	if err != nil {
		return holding{guessed: true, err: err}
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, config.MaxPeerFileSize))
	if err != nil {
		return holding{guessed: true, err: err}
	}
	h := parseHolding(name, text)
	h.info = info
	return h
}

var (
	allowedValue = regexp.MustCompile(`(?i)\ballowed["']?\s*=\s*(\[[^\]=]*|.*)`)
	word         = regexp.MustCompile(`[\w:./-]+`)
)

// parseHolding returns the prefixes and keys of a peer file. From an invalid file, it takes
// whatever looks like one. That includes comments, because a peer may be commented out for a while.
func parseHolding(name string, text []byte) (h holding) {
	if p, err := config.ParsePeer(name, text); err == nil {
		return holding{prefixes: config.List(p.Allowed), keys: config.TunnelPeer(p).Fingerprints}
	}
	h.guessed = true
	all := string(usertext.Decode(text))
	for _, w := range word.FindAllString(all, -1) {
		if key, err := tunnel.ParseFingerprint(w); err == nil {
			h.keys = append(h.keys, key)
		}
	}
	if values := allowedValue.FindAllString(all, -1); values != nil {
		all = strings.Join(values, " ") // The prefixes in reach and map are not the peer's.
	}
	for _, w := range word.FindAllString(all, -1) {
		if p, err := netip.ParsePrefix(w); err == nil {
			h.prefixes = append(h.prefixes, p.Masked())
		} else if a, err := netip.ParseAddr(w); err == nil {
			h.prefixes = append(h.prefixes, hostPrefix(a))
		}
	}
	return h
}
