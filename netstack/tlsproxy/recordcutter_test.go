package tlsproxy

import (
	"bytes"
	"slices"
	"strings"
	"testing"
)

const connack = "\x20\x02\x00\x00"

func TestRecords(t *testing.T) {
	for name, c := range map[string]struct {
		writes []string
		limit  int
		want   []int
	}{
		"joined packets":     {[]string{connack + "\xd0\x00\x30\x03\x00\x01t"}, 1 << 14, []int{4, 2, 5}},
		"a divided header":   {[]string{connack + "\x30", "\x80", "\x01" + strings.Repeat("x", 128) + "\xd0\x00"}, 1 << 14, []int{4, 1, 1, 129, 2}},
		"AUTH first":         {[]string{"\xf0\x00" + connack}, 1 << 14, []int{2, 4}},
		"at the safe size":   {[]string{strings.Repeat("x", safeRecordSize)}, 1 << 14, []int{safeRecordSize}},
		"past it":            {[]string{strings.Repeat("x", safeRecordSize+1)}, 1 << 14, []int{safeRecordSize, 1}},
		"the client's limit": {[]string{strings.Repeat("x", 100)}, 63, []int{63, 37}},
		"another protocol":   {[]string{"\x01\x00\x01\x00\x01\x00"}, 1 << 14, []int{6}},
		"an invalid length":  {[]string{connack + "\x30\x80\x80\x80\x80\x00\xd0\x00"}, 1 << 14, []int{4, 8}},
	} {
		var cutter RecordCutter
		var got []int
		for _, write := range c.writes {
			for content := range cutter.Records([]byte(write), c.limit) {
				got = append(got, len(content))
			}
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

func FuzzRecords(f *testing.F) {
	f.Add([]byte(connack+"\x30\xff\xff\xff\x7fx"), uint8(2))
	f.Fuzz(func(t *testing.T, sent []byte, size uint8) {
		var cutter RecordCutter
		var got []byte
		for write := range slices.Chunk(sent, 4*int(size)+1) {
			for content := range cutter.Records(write, 1<<14) {
				if len(content) == 0 || len(content) > safeRecordSize {
					t.Fatalf("a record has %d bytes", len(content))
				}
				got = append(got, content...)
			}
		}
		if !bytes.Equal(got, sent) {
			t.Errorf("got %q", got)
		}
	})
}
