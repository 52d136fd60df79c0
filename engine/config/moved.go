package config

import (
	"io/fs"

	"sheaf/engine/internal/host/tabledir"
)

// This file gives the command access to the directories of peer and port files, whose package is internal to the engine.

// FileSuffix ends the name of a file that holds one peer or one VM port.
//
// Deprecated: Only sheaf itself needs this.
const FileSuffix = tabledir.Suffix

// CheckPeerName returns an error unless name is safe as the name of a peer file.
//
// Deprecated: Only sheaf itself needs this.
func CheckPeerName(name string) error { return tabledir.CheckName(name) }

// PeerPath returns the path of a peer's file in a directory. The name must be valid.
//
// Deprecated: Only sheaf itself needs this.
func PeerPath(directory, name string) string { return tabledir.Path(directory, name) }

// ListFiles returns the peer or port files in a directory by file name. A directory with more than
// limit files is refused.
//
// Deprecated: Only sheaf itself needs this.
func ListFiles(directory string, limit int) (map[string]fs.FileInfo, error) {
	return tabledir.List(directory, limit)
}

// StatFile describes a peer or port file. It returns nil if path does not lead to a regular file.
//
// Deprecated: Only sheaf itself needs this.
func StatFile(path string) (fs.FileInfo, error) { return tabledir.Stat(path) }

// Unchanged reports whether a and b describe the same version of a file. Either may be nil.
//
// Deprecated: Only sheaf itself needs this.
func Unchanged(a, b fs.FileInfo) bool { return tabledir.Unchanged(a, b) }
