package settings

import (
	"encoding/binary"
	"fmt"
	"math"
	"strings"
	"time"

	"sheaf/engine/status"
	"sheaf/engine/wire"
)

const (
	// pathsHeader holds the number of devices, and the length of the first text.
	pathsHeader = 2 + 1
	// maxPathsText limits each text of a note on paths, in bytes.
	maxPathsText = 200

	// A site waits for firstPathsGap after a note on paths. The gap doubles with each further note up to
	// longestPathsGap, and starts again once the site has had nothing to report for twice that time.
	firstPathsGap   = 2 * time.Second
	longestPathsGap = time.Minute
)

// appendPaths appends the body of a note on paths. It cuts what exceeds the note's limits.
func appendPaths(dst []byte, p status.Paths) []byte {
	why := cutPathsText(p.DirectWhy)
	dst = binary.BigEndian.AppendUint16(dst, uint16(min(p.Direct, math.MaxUint16)))
	dst = append(dst, byte(len(why)))
	dst = append(dst, why...)
	return append(dst, cutPathsText(p.FirewallFault)...)
}

func cutPathsText(text string) string {
	return strings.ToValidUTF8(text[:min(len(text), maxPathsText)], "")
}

// parsePaths parses the note of an untrusted site. The error matches [wire.ErrFrame].
func parsePaths(b []byte) (status.Paths, error) {
	if len(b) < pathsHeader {
		return status.Paths{}, fmt.Errorf("%w: a note on paths has %d bytes", wire.ErrFrame, len(b))
	}
	texts := b[pathsHeader:]
	first := int(b[pathsHeader-1])
	if first > min(len(texts), maxPathsText) || len(texts)-first > maxPathsText {
		return status.Paths{}, fmt.Errorf("%w: a note on paths has %d bytes of text, and %d in its reason",
			wire.ErrFrame, len(texts), first)
	}
	p := status.Paths{Direct: int(binary.BigEndian.Uint16(b)), FirewallFault: printable(string(texts[first:]))}
	if p.Direct > 0 {
		p.DirectWhy = printable(string(texts[:first]))
	}
	return p, nil
}

// A pathsWriter decides when a site tells one hub about its paths. The link's lock guards it.
type pathsWriter struct {
	// current is the site's state, and written is what the hub believes in this epoch.
	current, written status.Paths
	// gap is how long the next note waits after the one at writtenAt.
	writtenAt time.Time
	gap       time.Duration
	// timer is nil until a note has had to wait.
	timer *time.Timer
}

// begin starts an epoch, in which the hub assumes the zero value until it gets a note.
func (w *pathsWriter) begin() {
	w.written = status.Paths{}
	w.gap = 0
}

// appendDue appends a note if one is due. If one has to wait, wake is called when its time has come.
// "sheaf set" reads the paths with the site's report. A note therefore does not wait if a report follows it, or if the
// firewall's fault has changed.
func (w *pathsWriter) appendDue(dst []byte, precedesReport bool, wake func()) []byte {
	if w.current == w.written {
		return dst
	}
	quiet := time.Since(w.writtenAt)
	mayWait := !precedesReport && w.current.FirewallFault == w.written.FirewallFault
	if mayWait && quiet < w.gap {
		if w.timer != nil {
			w.timer.Stop()
		}
		w.timer = time.AfterFunc(w.gap-quiet, wake)
		return dst
	}
	if quiet >= 2*longestPathsGap {
		w.gap = 0
	}
	w.written = w.current
	w.writtenAt = time.Now()
	w.gap = min(max(2*w.gap, firstPathsGap), longestPathsGap)
	return wire.AppendNote(dst, wire.Note{Kind: wire.NotePaths, Body: appendPaths(nil, w.current)})
}

// Paths returns what the site has said about its paths. It returns nil unless a site that reports them is connected.
func (l *Link) Paths() *status.Paths {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.hasPaths() {
		return nil
	}
	return new(l.heardPaths)
}

// DirectEnded returns when the site last reported that all its devices have left the direct path, or zero.
func (l *Link) DirectEnded() time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.directEnded
}

// hasPaths reports whether the peer is a connected site. The caller holds mu.
func (l *Link) hasPaths() bool { return l.wakeWriter != nil && l.reported }

// RequestReconnect asks the site to return its devices from the direct path to the tunnel. It reports false, and does
// nothing, if [Link.Paths] would return nil.
func (l *Link) RequestReconnect() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.hasPaths() {
		return false
	}
	l.reconnectDue = true
	l.wakeWriter()
	return true
}

// setPaths sets what the site has to tell its hub about its paths.
func (l *Link) setPaths(p status.Paths) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if p != l.ownPaths.current {
		l.ownPaths.current = p
		call(l.wakeWriter)
	}
}
