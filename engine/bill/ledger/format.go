package ledger

import (
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"

	"sheaf/internal/base/versioned"
)

const (
	// fileVersion is the format of the bills file. A later format must remain a JSON object with a
	// version field, so that this code recognises the file and leaves it alone.
	fileVersion = 1
	// maxFileSize holds the largest peer directory and as many removed peers, with the longest names.
	maxFileSize = 512 << 20
)

var fileFormat = versioned.Format{Version: fileVersion}

var errDamaged = errors.New("damaged")

// appendSheet appends the text of a bills file.
func appendSheet(dst []byte, s *sheet) ([]byte, error) {
	text, err := json.Marshal(s)
	if err != nil {
		return dst, err
	}
	return appendEnvelope(dst, text), nil
}

// appendEnvelope wraps the text of a sheet in the version and the checksum.
func appendEnvelope(dst, text []byte) []byte {
	dst = fmt.Appendf(dst, `{"version":%d,"crc32":%d,"bills":`, fileVersion, crc32.ChecksumIEEE(text))
	return append(append(dst, text...), "}\n"...)
}

// parseSheet decodes a bills file. The error matches errDamaged unless the file has a newer format.
func parseSheet(text []byte) (*sheet, error) {
	var file struct {
		versioned.Version `json:"version"`
		CRC32             uint32
		Bills             json.RawMessage
	}
	switch err := fileFormat.Unmarshal(text, &file); {
	case errors.Is(err, versioned.ErrNewer):
		return nil, err
	case err != nil:
		return nil, fmt.Errorf("%w: %w", errDamaged, err)
	case file.CRC32 != crc32.ChecksumIEEE(file.Bills):
		return nil, fmt.Errorf("%w: the checksum is wrong", errDamaged)
	}
	return decodeSheet(file.Bills)
}

// decodeSheet decodes and validates the JSON of a sheet.
func decodeSheet(text []byte) (*sheet, error) {
	s := new(sheet)
	if err := json.Unmarshal(text, s); err != nil {
		return nil, fmt.Errorf("%w: %w", errDamaged, err)
	}
	if s.Peers == nil {
		return nil, fmt.Errorf("%w: the peers are missing", errDamaged)
	}
	for name, e := range s.Peers {
		if e == nil || e.Rate.Age < 0 || e.Rate.Age > 100*365*oneDay {
			return nil, fmt.Errorf("%w: the bill of %q is invalid", errDamaged, name)
		}
	}
	return s, nil
}
