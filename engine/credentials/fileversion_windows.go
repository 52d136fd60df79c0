package credentials

import "io/fs"

func identify(info fs.FileInfo) identity { return identity{size: info.Size(), written: info.ModTime()} }
