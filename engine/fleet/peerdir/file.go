package peerdir

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"

	"sheaf/engine/config"
)

// A version is one text of a peer file. Its peer is nil unless the text is valid.
type version struct {
	digest uint64
	peer   *config.Peer
	// warning describes the deprecated or ambiguous forms in the text, if it has any.
	warning string
}

// file is the state of one peer file.
type file struct {
	name, path string
	// info is nil if the file must be read again.
	info     fs.FileInfo
	modified time.Time
	missing  bool
	// latest is what was last read, and active is what is in effect. If they differ, err says why.
	latest, active version
	err            error
	// settled means that the file is not in the middle of being replaced.
	settled bool
}

// read updates latest and reports whether the file has changed. The file is missing if info is nil.
func (f *file) read(info fs.FileInfo) (changed bool) {
	before := f.latest
	wasMissing := f.missing
	f.info = info
	f.missing = info == nil
	if f.missing {
		f.latest = version{}
		f.err = nil
		return !wasMissing
	}
	f.modified = info.ModTime()
	text, err := config.ReadPeerFile(f.path)
	switch digest := xxhash.Sum64(text); {
	case err != nil:
		f.info = nil
		f.latest = version{}
		f.err = err
	case digest == f.active.digest:
		f.latest = f.active
		f.err = nil
	case digest != f.latest.digest:
		p, warnings, err := config.InspectPeerFile(f.name, text)
		f.latest = version{digest, p, strings.Join(warnings, "; ")}
		f.setError(err)
	}
	return wasMissing || f.latest != before
}

func (f *file) setError(err error) {
	f.err = err
	if err != nil {
		f.err = fmt.Errorf("%s: %w", f.path, err)
	}
}

// revoked reports whether the file has been deleted or emptied.
func (f *file) revoked() bool {
	return f.settled && (f.missing || errors.Is(f.err, config.ErrEmptyPeerFile))
}
