package bridge

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"sheaf/internal/base/boundedfile"
	"sheaf/internal/base/durable"
	"sheaf/internal/base/mqttpacket"
)

const (
	// retainedHeader begins the file, and has the version of its format. Each crossing follows as its origin (1), its
	// topic's fingerprint (8) and its message's (8).
	retainedHeader = "sheaf retained 1\n"
	crossingSize   = 17
	// maxCrossings is how many crossings are kept. The log is cut back to that number when it has twice as many.
	maxCrossings = 8192
)

// A fingerprint identifies a message or a topic.
type fingerprint uint64

func sum(b []byte) fingerprint {
	hash := sha256.Sum256(b)
	return fingerprint(binary.BigEndian.Uint64(hash[:]))
}

func topicOf(p mqttpacket.Publish) fingerprint { return sum([]byte(p.Topic)) }

// fingerprintOf hashes a message's topic, the length of its payload, and the first 4 kB of that payload. The result is
// the same in all versions of MQTT, and at every QoS.
func fingerprintOf(p mqttpacket.Publish) fingerprint {
	b := binary.BigEndian.AppendUint32(mqttpacket.AppendString(nil, p.Topic), uint32(p.Unread))
	return sum(append(b, p.Payload...))
}

// An origin says where a retained message was published. The values are stored in the file, and must not change.
type origin uint8

const (
	fromCentre origin = 1 + iota
	fromSite
	deletion // An empty message deletes the retained one, and is never repeated.
)

// A crossing is a retained message that has passed the relay.
type crossing struct {
	origin         origin
	topic, message fingerprint
	// serial orders the messages by their first crossing. It is 0 for a crossing that was read from the file.
	serial uint64
}

// A retainedLog remembers which side has published the retained messages on the topics of the commands. Both brokers
// repeat their retained messages on each connection, including their copies of the other side's messages, which may be
// out of date. Nothing in a packet distinguishes such a copy from a device's message.
//
// The site's copies survive a restart of the gateway, so the log has a file. The log also holds a topic's earlier
// messages, because they may still be in mosquitto's queue, or reappear after a crash of mosquitto.
type retainedLog struct {
	path string // path is "" if the log is only in memory.

	mu        sync.Mutex
	crossings []crossing
	byMessage map[fingerprint]crossing
	byTopic   map[fingerprint]crossing // byTopic has the latest crossing of each topic.
	serial    uint64
	// file is open only while it contains all crossings, and is nil otherwise.
	file       *os.File
	isUnsynced bool
}

// openRetainedLog loads the valid part of a log's file. The first call of save writes the file again.
func openRetainedLog(path string) *retainedLog {
	l := &retainedLog{path: path}
	// After an error, the log is empty until new commands fill it.
	text, _ := boundedfile.Read(path, int64(len(retainedHeader)+2*maxCrossings*crossingSize))
	l.rebuild(parseCrossings(text))
	return l
}

func parseCrossings(text []byte) (all []crossing) {
	b, isKnown := bytes.CutPrefix(text, []byte(retainedHeader))
	for ; isKnown && len(b) >= crossingSize; b = b[crossingSize:] {
		if o := origin(b[0]); o >= fromCentre && o <= deletion {
			all = append(all, crossing{
				origin:  o,
				topic:   fingerprint(binary.BigEndian.Uint64(b[1:])),
				message: fingerprint(binary.BigEndian.Uint64(b[9:])),
			})
		}
	}
	return all
}

func appendCrossing(dst []byte, c crossing) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(append(dst, byte(c.origin)), uint64(c.topic)),
		uint64(c.message))
}

func (l *retainedLog) rebuild(crossings []crossing) {
	l.crossings = crossings
	l.byMessage = map[fingerprint]crossing{}
	l.byTopic = map[fingerprint]crossing{}
	for _, c := range crossings {
		l.byMessage[c.message] = c
		l.byTopic[c.topic] = c
	}
}

// nextSerial returns a number above those of all crossings so far.
func (l *retainedLog) nextSerial() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.serial + 1
}

// latest returns the latest crossing of each topic, in a map that the caller owns.
func (l *retainedLog) latest() map[fingerprint]crossing {
	l.mu.Lock()
	defer l.mu.Unlock()
	return maps.Clone(l.byTopic)
}

// hasCome reports whether a message was published at the origin from, and first crossed with a serial number below
// before.
func (l *retainedLog) hasCome(message fingerprint, from origin, before uint64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	c := l.byMessage[message]
	return c.origin == from && c.serial < before
}

// note records a retained message before it crosses. The echo of a topic's latest message does not change its origin.
func (l *retainedLog) note(p mqttpacket.Publish, message fingerprint, from origin) {
	c := crossing{origin: from, topic: topicOf(p), message: message}
	if len(p.Payload)+p.Unread == 0 {
		c.origin = deletion
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.byTopic[c.topic].message == message {
		return
	}
	l.serial++
	c.serial = l.serial
	if earlier := l.byMessage[message]; earlier.origin == c.origin {
		c.serial = earlier.serial
	}
	l.crossings = append(l.crossings, c)
	l.byMessage[message] = c
	l.byTopic[c.topic] = c
	if len(l.crossings) >= 2*maxCrossings {
		l.cutBack()
		_ = l.rewrite() // The next call of save tries again, and reports the error.
	} else if l.file != nil {
		l.isUnsynced = true
		if _, err := l.file.Write(appendCrossing(nil, c)); err != nil {
			l.closeFile()
		}
	}
}

// cutBack shrinks the log to maxCrossings entries. It prefers the messages that are retained now, and then the most
// recent others.
func (l *retainedLog) cutBack() {
	var kept []crossing
	isKept := make([]bool, len(l.crossings))
	room := maxCrossings
	for _, wantsCurrent := range []bool{true, false} {
		seen := map[fingerprint]bool{}
		for i, c := range slices.Backward(l.crossings) {
			isCurrent := !seen[c.topic] && c.origin != deletion
			seen[c.topic] = true
			if isCurrent == wantsCurrent && room > 0 {
				isKept[i] = true
				room--
			}
		}
	}
	for i, c := range l.crossings {
		if isKept[i] {
			kept = append(kept, c)
		}
	}
	l.rebuild(kept)
}

func (l *retainedLog) rewrite() (err error) {
	l.closeFile()
	if l.path == "" {
		return errors.New("the gateway has no state directory")
	}
	text := []byte(retainedHeader)
	for _, c := range l.crossings {
		text = appendCrossing(text, c)
	}
	if err := durable.MkdirAll(filepath.Dir(l.path), 0o755); err != nil {
		return err
	}
	if err := durable.Replace(l.path, text, nil); err != nil {
		return err
	}
	l.file, err = os.OpenFile(l.path, os.O_WRONLY|os.O_APPEND, 0)
	return err
}

func (l *retainedLog) closeFile() {
	if l.file != nil {
		l.file.Close()
	}
	l.file = nil
	l.isUnsynced = false
}

// save makes the log survive a power cut. mosquitto saves its copies far less often than this is called.
func (l *retainedLog) save() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.file == nil || (l.isUnsynced && durable.Sync(l.file) != nil) {
		return l.rewrite()
	}
	l.isUnsynced = false
	return nil
}

// close closes the file.
func (l *retainedLog) close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.closeFile()
}

// remove empties the log, and deletes its file.
func (l *retainedLog) remove() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.closeFile()
	l.rebuild(nil)
	if err := durable.Remove(l.path); l.path != "" && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
