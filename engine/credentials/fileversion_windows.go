package credentials

import "io/fs"

func versionOf(info fs.FileInfo) fileVersion {
	return fileVersion{size: info.Size(), written: info.ModTime()}
}
