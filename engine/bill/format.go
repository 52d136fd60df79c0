package bill

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"

	"sheaf/internal/base/boundedfile"
	"sheaf/internal/base/versioned"
)

// A month file is two lines of slotSize bytes, which are overwritten in turn:
//
//	CRC-32 of the record in 8 hexadecimal digits, a space, the record as JSON, spaces, \n
//
// An interrupted write damages only one line, and the other is then used. Unlike a rename, this needs
// neither free space nor access to the directory once the file is open.
const slotSize = 4096 // This is the block size of most file systems, so the lines share no block.

// maxText is the room for the record, between the checksum and the end of the line.
const maxText = slotSize - len("01234567 \n")

// formatVersion is written into every record. A record without a version has the same fields as
// version 1. A later format must keep the slot layout, so that this code recognises the file and
// leaves it alone.
const formatVersion = 1

// maxFileSize is the size beyond which a file is taken to be something other than a month file.
// Such a file is refused instead of being renamed as damaged.
const maxFileSize = 64 << 10

var slotFormat = versioned.Format{Version: formatVersion}

// A slotRecord is the JSON in a slot.
type slotRecord struct {
	versioned.Version `json:"version"`
	Record
}

// errDamaged reports that a file has no intact record.
var errDamaged = errors.New("damaged")

// formatSlot encodes a record. It leaves out the bills if they do not fit.
func formatSlot(r Record) []byte {
	text, err := slotFormat.Marshal(&slotRecord{Record: r})
	if r.Bills != nil && (err != nil || len(text) > maxText) {
		r.Bills = nil
		return formatSlot(r)
	}
	return fmt.Appendf(nil, "%08x %-*s\n", crc32.ChecksumIEEE(text), maxText, text)
}

// parseSlot decodes one slot. It returns the zero record if the slot is damaged, and an error if
// it is intact but has a newer format.
func parseSlot(b []byte) (Record, error) {
	sum, text, _ := bytes.Cut(bytes.TrimSpace(b), []byte(" "))
	if string(sum) != fmt.Sprintf("%08x", crc32.ChecksumIEEE(text)) {
		return Record{}, nil
	}

	var slot slotRecord
	switch err := slotFormat.Unmarshal(text, &slot); {
	case err == nil, errors.Is(err, versioned.ErrNoVersion):
		return slot.Record, nil
	case errors.Is(err, versioned.ErrNewer):
		return Record{}, err
	}
	return Record{}, nil
}

// load returns the newer record of a file, or the zero record if the file is empty.
func load(f *os.File) (latest Record, err error) {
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
			return Record{}, fmt.Errorf("%s: %w", f.Name(), err)
		}
		if r.Serial > latest.Serial {
			latest = r
		}
	}
	if n > 0 && latest.Serial == 0 {
		return latest, fmt.Errorf("%s: %w", f.Name(), errDamaged)
	}
	return latest, nil
}
