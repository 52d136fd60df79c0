package wire

import (
	"bytes"
	"testing"
)

func TestNote(t *testing.T) {
	for _, size := range []int{0, 8, MaxNote} {
		want := Note{NoteSettings, bytes.Repeat([]byte{7}, size)}
		b := AppendNote(nil, want)
		if got, n, err := ParseNote(append(b, 1)); err != nil || n != size+4 || got.Kind != want.Kind || !bytes.Equal(got.Body, want.Body) {
			t.Errorf("a body of %d bytes: parsed %d bytes, %v", size, n, err)
		}
		for _, short := range [][]byte{b[:1], b[:len(b)-1]} {
			if _, n, err := ParseNote(short); n != 0 || err != ErrShort {
				t.Errorf("%d of %d bytes: parsed %d, %v", len(short), len(b), n, err)
			}
		}
	}
	if _, n, err := ParseNote(AppendFrame(nil, Frame{})); n != 0 || err != nil {
		t.Errorf("a frame: parsed %d bytes, %v", n, err)
	}
}

func FuzzParseNote(f *testing.F) {
	f.Add(AppendNote(nil, Note{NoteHash, []byte("12345678")}))
	f.Fuzz(func(t *testing.T, b []byte) {
		if note, n, _ := ParseNote(b); n > 0 && !bytes.Equal(AppendNote(nil, note), b[:n]) {
			t.Errorf("%x is parsed as %v", b, note)
		}
	})
}
