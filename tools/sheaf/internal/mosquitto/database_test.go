package mosquitto

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"os"
	"slices"
	"strings"
	"testing"
)

const queueID = "local.plant-7"

// savedBy returns a database that a release has saved while its central broker hung. The bridge had brought the retained
// messages cmd/valve and fleet/setpoint, and the client "valve" awaits the latter. Devices had published 23 messages.
func savedBy(t testing.TB, release string) []byte {
	db, err := os.ReadFile("testdata/mosquitto-" + release + ".db")
	if err != nil {
		t.Fatal(err)
	}
	return db
}

// contents returns the retained topics, and what a database has of each session.
func contents(t *testing.T, db []byte) (retained string, sessions map[string]int) {
	topics, sessions := map[MessageID]string{}, map[string]int{}
	var all []string
	err := filterDatabase(io.Discard, bytes.NewReader(db), func(c chunk) (bool, error) {
		switch c.kind {
		case chunkMessage:
			topics[c.message] = c.topic
		case chunkRetained:
			all = append(all, topics[c.message])
		case chunkQueued, chunkSubscription, chunkSession:
			sessions[c.client]++
		}
		return true, nil
	})
	if err != nil {
		t.Fatal(err)
	}
	slices.Sort(all)
	return strings.Join(all, " "), sessions
}

func TestDatabasesOfEachRelease(t *testing.T) {
	for _, release := range []string{"2.0.11", "2.0.20", "2.1.2"} {
		db := savedBy(t, release)
		q, err := ReadQueue(bytes.NewReader(db), queueID)
		if err != nil || !q.IsStored || q.Undelivered() != 23 || q.InFlight != defaultInflight {
			t.Errorf("%s: got %+v, %v", release, q, err)
		}
		for limit, want := range map[string]bool{
			"": false, "max_queued_messages 0": false, "max_queued_messages 24": false, "max_queued_messages 23": true,
			"max_queued_bytes 38": false, "max_queued_bytes 37": true,
		} {
			if q.IsFull(parse("", limit)) != want {
				t.Errorf("%s: with %q, want %v for %+v", release, limit, want, q)
			}
		}
		if q, err := ReadQueue(bytes.NewReader(db), "other"); err != nil || q != (Queue{}) {
			t.Errorf("%s: another bridge has %+v, %v", release, q, err)
		}
		for name, c := range map[string]struct {
			wanted       string
			dropsSession bool
			retained     string
			ownChunks    int
		}{
			"nothing":  {"", false, "cmd/valve fleet/setpoint site/state", 25},
			"a topic":  {"cmd/", false, "cmd/valve site/state", 25},
			"a bridge": {"none", true, "site/state", 0},
		} {
			var pruned bytes.Buffer
			isWanted := func(topic string) bool { return strings.HasPrefix(topic, c.wanted) }
			hasChanged, err := Prune(&pruned, bytes.NewReader(db), Pruning{queueID, isWanted, c.dropsSession})
			retained, sessions := contents(t, pruned.Bytes())
			if err != nil || hasChanged == bytes.Equal(pruned.Bytes(), db) || retained != c.retained || sessions[queueID] != c.ownChunks || sessions["valve"] != 3 {
				t.Errorf("%s without %s: got %q, %v, %v, %v", release, name, retained, sessions, hasChanged, err)
			}
		}
	}
}

func TestDamagedDatabase(t *testing.T) {
	db := savedBy(t, "2.0.11")
	later := slices.Clone(db)
	later[len(databaseMagic)+7]++
	for name, c := range map[string]struct {
		db   []byte
		want error
	}{
		"empty": {nil, ErrDamaged}, "cut": {db[:len(db)-1], ErrDamaged}, "other": {db[1:], ErrDamaged}, "later": {later, ErrDatabaseFormat},
	} {
		if _, err := ReadQueue(bytes.NewReader(c.db), queueID); !errors.Is(err, c.want) {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

// appendCopy appends a message from the bridge, whose topic and payload have the given lengths.
func appendCopy(db []byte, id uint64, topic, payload int) []byte {
	fixed := make([]byte, 32)
	binary.BigEndian.PutUint64(fixed, id)
	binary.BigEndian.PutUint16(fixed[22:], uint16(len(queueID)))
	binary.BigEndian.PutUint16(fixed[26:], uint16(topic))
	db = binary.BigEndian.AppendUint32(db, chunkMessage)
	db = binary.BigEndian.AppendUint32(db, uint32(len(fixed)+len(queueID)+topic+payload))
	return append(append(append(db, fixed...), queueID...), make([]byte, topic+payload)...)
}

func TestDatabaseBounds(t *testing.T) {
	db := appendCopy(savedBy(t, "2.0.11")[:len(databaseMagic)+8], 0, maxString, 2*maxChunkStart)
	for id := range uint64(maxCopies - 1) {
		db = appendCopy(db, id+1, 0, 0)
	}
	if _, err := ReadQueue(bytes.NewReader(db), queueID); err != nil {
		t.Error(err)
	}
	if _, err := ReadQueue(bytes.NewReader(appendCopy(db, maxCopies, 0, 0)), queueID); err == nil {
		t.Error("one more message was accepted")
	}
}

// Whatever can be read is copied exactly if nothing is selected.
func FuzzDatabase(f *testing.F) {
	f.Add(savedBy(f, "2.0.11"))
	f.Add(savedBy(f, "2.1.2"))
	f.Fuzz(func(t *testing.T, db []byte) {
		_, readErr := ReadQueue(bytes.NewReader(db), queueID)
		var copied bytes.Buffer
		_, err := Prune(&copied, bytes.NewReader(db), Pruning{QueueID: queueID, IsWanted: func(string) bool { return true }})
		if err != readErr || err == nil && !bytes.Equal(copied.Bytes(), db) {
			t.Errorf("got %v and %v, and %d of %d bytes", err, readErr, copied.Len(), len(db))
		}
	})
}
