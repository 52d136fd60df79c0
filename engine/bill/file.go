package bill

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"
	"time"

	"sheaf/internal/durable"
	"sheaf/netstack/boundedfile"
)

// A book's file is two lines of slotSize bytes, which are overwritten in turn:
//
//	CRC-32 of the record in 8 hexadecimal digits, a space, the record as JSON, spaces, \n
//
// An interrupted write damages only one line, and the other is then used. Unlike a rename, this needs
// neither free space nor access to the directory once the file is open.
const slotSize = 4096 // This is the block size of most file systems, so the lines share no block.

// formatVersion is written into every record. A record without a version has the same fields as
// version 1, and readers that predate versions ignore the field. A later format must keep the
// slot layout, so that this code recognises the file and leaves it alone.
const formatVersion = 1

// maxFileSize is the size beyond which a file is taken to be something other than a month file.
// Such a file is refused instead of being renamed as damaged.
const maxFileSize = 64 << 10

// ErrDamaged reports that a file has no intact record.
var ErrDamaged = errors.New("damaged")

func formatSlot(r record) []byte {
	text, _ := json.Marshal(struct { // Numbers and strings always encode.
		Version int `json:"version"`
		record
	}{formatVersion, r})
	return fmt.Appendf(nil, "%08x %-*s\n", crc32.ChecksumIEEE(text), slotSize-10, text)
}

// parseSlot decodes one slot. It returns the zero record if the slot is damaged, and an error if
// it is intact but has a newer format.
func parseSlot(b []byte) (record, error) {
	sum, text, _ := bytes.Cut(bytes.TrimSpace(b), []byte(" "))
	var header struct{ Version int }
	if string(sum) != fmt.Sprintf("%08x", crc32.ChecksumIEEE(text)) || json.Unmarshal(text, &header) != nil {
		return record{}, nil
	}
	if header.Version > formatVersion {
		return record{}, fmt.Errorf("format version %d needs a newer sheaf; this one reads up to version %d", header.Version, formatVersion)
	}
	var r record
	if json.Unmarshal(text, &r) != nil {
		return record{}, nil
	}
	return r, nil
}

// load returns the newer record of a file, or the zero record if the file is empty.
func load(f *os.File) (latest record, err error) {
	if info, err := f.Stat(); err == nil && info.Size() > maxFileSize {
		return latest, &os.PathError{Op: "read", Path: f.Name(), Err: &boundedfile.TooLargeError{Limit: maxFileSize}}
	}
	b := make([]byte, 2*slotSize)
	n, err := f.ReadAt(b, 0)
	if err != nil && err != io.EOF {
		return latest, err
	}
	for _, slot := range [][]byte{b[:min(n, slotSize)], b[slotSize:max(n, slotSize)]} {
		r, err := parseSlot(slot)
		if err != nil {
			return record{}, fmt.Errorf("%s: %w", f.Name(), err)
		}
		if r.Serial > latest.Serial {
			latest = r
		}
	}
	if n > 0 && latest.Serial == 0 {
		return latest, fmt.Errorf("%s: %w", f.Name(), ErrDamaged)
	}
	return latest, nil
}

// store overwrites the older record, and waits for the disk.
func store(f *os.File, r record) error {
	if _, err := f.WriteAt(formatSlot(r), int64(r.Serial%2)*slotSize); err != nil {
		return err
	}
	return durable.Sync(f)
}

// openFile opens a book's file exclusively. It creates the file and its directory if necessary.
func openFile(path string) (*os.File, error) {
	if err := durable.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return nil, err
	}
	f, err := durable.OpenAlone(path)
	if err != nil {
		return nil, err
	}
	if err := durable.SyncParent(path); err != nil {
		f.Close()
		return nil, err
	}
	return f, nil
}

// Read returns the current month as it was last written to a file.
func Read(path string, now time.Time) (Month, error) {
	r, err := readRecord(path)
	if err != nil {
		return Month{}, err
	}
	r.turn(r.Day.MonthOf(now), 0)
	return r.Current, nil
}

func readRecord(path string) (record, error) {
	f, err := os.Open(path)
	if err != nil {
		return record{}, err
	}
	defer f.Close()
	return load(f)
}
