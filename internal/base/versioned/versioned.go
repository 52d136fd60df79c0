// Package versioned reads and writes the JSON records that sheaf stores.
//
// A record is an object with the member "version". A release that only adds a member keeps the version, because
// earlier releases ignore unknown members. A later format may change every other member, and this release then still
// recognises the file by [ErrNewer], so that it can leave the file alone.
package versioned

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"sheaf/internal/base/boundedfile"
	"sheaf/internal/base/durable"
)

var (
	// ErrNewer reports that a later release has written a record.
	ErrNewer = errors.New("needs a newer sheaf")
	// ErrNoVersion reports that a record's version is missing or below 1.
	ErrNoVersion = errors.New("it has no valid version")
)

// A Version numbers the formats of one kind of record, from 1.
type Version int

// Check returns an error unless a release whose newest format is newest can read version v.
func (v Version) Check(newest Version) error {
	switch {
	case v > newest:
		return fmt.Errorf("format version %d %w; this one reads up to version %d", v, ErrNewer, newest)
	case v < 1:
		return ErrNoVersion
	}
	return nil
}

func (v *Version) version() *Version { return v }

// A Record is a pointer to a struct that begins with this embedded field:
//
//	versioned.Version `json:"version"`
type Record interface{ version() *Version }

// A Layout says how a record's text is spaced.
type Layout uint8

const (
	Compact  Layout = iota // Compact has no white space.
	Line                   // Line is Compact with a final newline.
	Indented               // Indented has a line for each value, and a final newline.
)

// A Format describes one kind of record and its file.
type Format struct {
	// Version is the version that is written, and the newest that is read.
	Version Version
	Layout  Layout
	// MaxSize is the size in bytes of the largest file that is read.
	MaxSize int64
	// DirMode is the mode of the missing directories that are created for a file. Zero creates none.
	DirMode fs.FileMode
	Permit  durable.Permit
}

// Unmarshal decodes a record. After [ErrNoVersion], r has the other members.
func (f *Format) Unmarshal(text []byte, r Record) error {
	// A member of another type does not stop the decoder, so the version of a later format is known despite an error.
	err := json.Unmarshal(text, r)
	if err != nil && *r.version() <= f.Version {
		return err
	}
	return r.version().Check(f.Version)
}

// Marshal sets a record's version, and returns its text.
func (f *Format) Marshal(r Record) (text []byte, err error) {
	*r.version() = f.Version
	if f.Layout == Indented {
		text, err = json.MarshalIndent(r, "", "\t")
	} else {
		text, err = json.Marshal(r)
	}
	if err == nil && f.Layout != Compact {
		text = append(text, '\n')
	}
	return text, err
}

// Read returns what parse makes of a file's text, which it owns. Each error names the file, and comes with the zero
// value. If there is no such file, the error matches [fs.ErrNotExist].
func (f *Format) Read[T any](path string, parse func(text []byte) (T, error)) (zero T, _ error) {
	text, err := boundedfile.Read(path, f.MaxSize)
	if err != nil {
		return zero, err
	}
	content, err := parse(text)
	if err != nil {
		return zero, fmt.Errorf("%s: %w", path, err)
	}
	return content, nil
}

// Write durably replaces a file with a record.
func (f *Format) Write(path string, r Record) error {
	text, err := f.Marshal(r)
	if err != nil {
		return err
	}
	return f.WriteText(path, text)
}

// WriteText is like [Format.Write] for a result of [Format.Marshal], which is borrowed for the call.
func (f *Format) WriteText(path string, text []byte) error {
	if f.DirMode != 0 {
		if err := durable.MkdirAll(filepath.Dir(path), f.DirMode); err != nil {
			return err
		}
	}
	return durable.Replace(path, text, f.Permit)
}
