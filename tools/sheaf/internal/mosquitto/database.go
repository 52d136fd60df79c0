package mosquitto

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"path"
)

// This file reads the file in which mosquitto 2.0 and 2.1 save their sessions and messages. After a header, it is a
// series of chunks, each with a type and a length. A chunk has a fixed part, and then its strings. A stored message
// comes before the chunks that refer to it.

const (
	databaseMagic   = "\x00\xb5\x00mosquitto db"
	databaseVersion = 6
	// maxChunkStart covers the fixed part of any chunk and three strings. A payload follows those, and is not read.
	maxChunkStart = 32 + 3*maxString
	// maxCopies limits the stored messages that have come in through a bridge.
	maxCopies = 1 << 18
)

// These are the types of the chunks.
const (
	chunkMessage = 2 + iota
	chunkQueued
	chunkRetained
	chunkSubscription
	chunkSession
)

// These are values of a queued message's fields.
const (
	directionOut  = 1
	awaitsPUBACK  = 3
	awaitsPUBREC  = 5
	awaitsPUBCOMP = 9
)

var (
	// ErrDatabaseFormat reports a database of a later mosquitto.
	ErrDatabaseFormat = errors.New("sheaf does not know the format of mosquitto's database")
	// ErrDamaged reports a database that is incomplete.
	ErrDamaged = errors.New("mosquitto's database is damaged")
)

// Database returns the path of the database. It is relative to the broker's working directory unless it is absolute.
func (all Options) Database() string {
	return path.Join(all.Get("persistence_location"), cmp.Or(all.Get("persistence_file"), "mosquitto.db"))
}

// A MessageID identifies a stored message.
type MessageID [8]byte

// A Queue describes the messages at QoS 1 and 2 that a bridge has yet to deliver.
type Queue struct {
	// IsStored is false if the database has no session of the bridge.
	IsStored bool
	// Length counts the messages. InFlight counts those that have been sent, and Copies those that the bridge itself
	// has brought to the site, and repeats.
	Length, InFlight, Copies int
	// Retained counts those with the retain flag, which the bridge may only be repeating.
	Retained int
	First    MessageID
	// Bytes is the size of their payloads. It is too low if the database has more than maxCopies messages.
	Bytes int64
}

// Undelivered returns the number of the devices' messages.
func (q Queue) Undelivered() int { return q.Length - q.Copies }

// IsFull reports whether a broker with these options drops further messages for the queue.
func (q Queue) IsFull(all Options) bool {
	const defaultMessages = 1000
	messages := all.number("max_queued_messages")
	size := int64(all.number("max_queued_bytes"))
	if !all.Has("max_queued_messages") {
		messages = defaultMessages
	}
	return (messages > 0 && q.Length >= messages) || (size > 0 && q.Bytes >= size)
}

// A chunk is the start of one record of the database.
type chunk struct {
	kind uint32
	// client is the session to which it belongs, or the sender of a message.
	client  string
	topic   string
	message MessageID
	size    uint32 // size is that of a message's payload.
	// These describe a queued message.
	isOutgoing, isInFlight, isRetained bool
}

// parseChunk parses the start of a chunk. The fixed parts end with padding that depends on the processor.
func parseChunk(kind uint32, b []byte) (c chunk, err error) {
	c.kind = kind
	text := func(from, length int) string {
		if from < 0 || from+length > len(b) {
			err = ErrDamaged
			return ""
		}
		return string(b[from : from+length])
	}
	number := func(at int) int { return int(binary.BigEndian.Uint16([]byte(cmp.Or(text(at, 2), "\x00\x00")))) }
	switch kind {
	case chunkMessage:
		copy(c.message[:], text(0, 8))
		c.size = uint32(number(16))<<16 | uint32(number(18))
		c.client = text(32, number(22))
		c.topic = text(32+number(22)+number(24), number(26))
	case chunkQueued:
		copy(c.message[:], text(0, 8))
		c.client = text(16, number(10))
		if err == nil {
			qos := b[12]
			state := b[13]
			direction := b[15]
			c.isOutgoing = direction == directionOut && qos > 0
			c.isRetained = b[14]>>4 != 0 // The other half of this byte is the DUP flag.
			c.isInFlight = state == awaitsPUBACK || state == awaitsPUBREC || state == awaitsPUBCOMP
		}
	case chunkRetained:
		copy(c.message[:], text(0, 8))
	case chunkSubscription:
		c.client = text(len(b)-number(4)-number(6), number(4))
	case chunkSession:
		c.client = text(len(b)-number(14)-number(18), number(14))
	}
	return c, err
}

// filterDatabase copies a database without the chunks that keep rejects. It holds no payload in memory.
func filterDatabase(dst io.Writer, src io.Reader, keep func(chunk) (bool, error)) error {
	r := bufio.NewReaderSize(src, maxChunkStart)
	header := make([]byte, len(databaseMagic)+8)
	if _, err := io.ReadFull(r, header); err != nil || !bytes.HasPrefix(header, []byte(databaseMagic)) {
		return ErrDamaged
	}
	if binary.BigEndian.Uint32(header[len(header)-4:]) != databaseVersion {
		return ErrDatabaseFormat
	}
	if _, err := dst.Write(header); err != nil {
		return err
	}
	header = header[:8]
	for {
		if _, err := io.ReadFull(r, header); err == io.EOF {
			return nil
		} else if err != nil {
			return ErrDamaged
		}
		length := int64(binary.BigEndian.Uint32(header[4:]))
		start, err := r.Peek(int(min(length, maxChunkStart)))
		if err != nil {
			return ErrDamaged
		}
		c, err := parseChunk(binary.BigEndian.Uint32(header), start)
		if err != nil {
			return err
		}
		isKept, err := keep(c)
		if err != nil {
			return err
		}
		to := io.Discard
		if isKept {
			to = dst
		}
		if _, err = to.Write(header); err == nil {
			_, err = io.CopyN(to, r, length)
		}
		if err == io.EOF {
			return ErrDamaged
		} else if err != nil {
			return err
		}
	}
}

// A messageSet holds at most maxCopies messages.
type messageSet map[MessageID]bool

func (s messageSet) add(id MessageID) error {
	if len(s) == maxCopies {
		return fmt.Errorf("mosquitto stores more than %d messages from the central broker", maxCopies)
	}
	s[id] = true
	return nil
}

// ReadQueue returns the queue of the bridge that has a local client identifier.
func ReadQueue(database io.Reader, queueID string) (q Queue, err error) {
	copies := messageSet{}
	sizes := map[MessageID]uint32{}
	err = filterDatabase(io.Discard, database, func(c chunk) (bool, error) {
		if c.kind == chunkMessage && len(sizes) < maxCopies {
			sizes[c.message] = c.size
		}
		switch {
		case c.client != queueID:
		case c.kind == chunkMessage:
			return false, copies.add(c.message)
		case c.kind == chunkSession:
			q.IsStored = true
		case c.isOutgoing:
			if q.Length == 0 {
				q.First = c.message
			}
			q.Length++
			q.Bytes += int64(sizes[c.message])
			if c.isInFlight {
				q.InFlight++
			}
			if c.isRetained {
				q.Retained++
			}
			if copies[c.message] {
				q.Copies++
			}
		}
		return false, nil
	})
	return q, err
}

// A Pruning selects what is deleted of a bridge. The messages that wait for the site's own clients always stay.
type Pruning struct {
	QueueID string
	// IsWanted reports whether the retained copies of the central broker's messages on a topic stay.
	IsWanted func(topic string) bool
	// DropsSession deletes the bridge's queue and its subscriptions at the site too.
	DropsSession bool
}

// Prune copies a database without what a pruning selects, and reports whether there was anything.
func Prune(dst io.Writer, database io.Reader, p Pruning) (hasChanged bool, err error) {
	unwanted := messageSet{}
	err = filterDatabase(dst, database, func(c chunk) (bool, error) {
		isDropped := false
		switch isOwn := c.client == p.QueueID; {
		case c.kind == chunkMessage && isOwn && !p.IsWanted(c.topic):
			return true, unwanted.add(c.message) // mosquitto forgets a message to which nothing refers.
		case c.kind == chunkMessage:
		case c.kind == chunkRetained:
			isDropped = unwanted[c.message]
		case isOwn:
			isDropped = p.DropsSession || (c.kind == chunkQueued && unwanted[c.message])
		}
		hasChanged = hasChanged || isDropped
		return !isDropped, nil
	})
	return hasChanged, err
}
