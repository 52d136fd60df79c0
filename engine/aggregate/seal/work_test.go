package seal

import (
	"bytes"
	"errors"
	"testing"

	"sheaf/parsers"
)

// A peer can request only a few key derivations, and a few items without output, in one segment.
func TestWorkOfASegmentIsBounded(t *testing.T) {
	entry := append([]byte{entryFirst | entrySuite, 0x13, 1}, make([]byte, 32)...)
	for past, want := range []error{nil, ErrOpened} {
		for name, tt := range map[string]struct{ secrets, opened []byte }{
			"entries": {bytes.Repeat(entry, maxEntries+past), nil},
			"stages":  {entry, bytes.Repeat([]byte{itemStage, 0}, maxChanges+past)},
			"updates": {entry, append([]byte{itemStage, 0}, bytes.Repeat([]byte{itemUpdate}, maxChanges-1+past)...)},
			"idle":    {entry, append(bytes.Repeat([]byte{itemNumber, 0, 0}, maxIdleItems/3+past), itemPlain)},
		} {
			table, key := NewTable(Config{}, 1), &parsers.FlowKey{Version: 4}
			err := table.Tell(key, tt.secrets)
			if err == nil {
				_, err = table.Seal(nil, key, tt.opened)
			}
			if !errors.Is(err, want) {
				t.Errorf("%s, %d past the bound: %v", name, past, err)
			}
		}
	}
}
