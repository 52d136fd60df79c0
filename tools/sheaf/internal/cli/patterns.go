package cli

import (
	"fmt"
	"path/filepath"
	"strings"
	"unicode"

	"sheaf/internal/base/lazyregexp"
	"sheaf/internal/base/system"
	"sheaf/tools/sheaf/internal/base/display"
)

// wildcards cannot occur in a file's name on Windows, so an argument that has one is a pattern.
const wildcards = "*?"

var pathElement = lazyregexp.New(`[^\\/]+`)

// ExpandPatterns replaces each argument such as *.pcap with the files that it matches, in order of their names.
// It does so only on Windows, whose shells leave that to the program.
func ExpandPatterns(args []string) ([]string, error) {
	if !system.IsWindows {
		return args, nil
	}

	var files []string
	for _, arg := range args {
		volume := filepath.VolumeName(arg) // It may begin with \\?\.
		path := arg[len(volume):]
		if !strings.ContainsAny(path, wildcards) {
			files = append(files, arg)
			continue
		}

		matches, _ := filepath.Glob(volume + pathElement().ReplaceAllStringFunc(path, globElement)) // The pattern is valid.
		if len(matches) == 0 {
			return nil, fmt.Errorf("no file matches %s", display.Escape(arg))
		}
		files = append(files, matches...)
	}
	return files, nil
}

// globElement translates an element of a path for [filepath.Glob], which heeds case and gives a bracket a meaning.
func globElement(element string) string {
	if !strings.ContainsAny(element, wildcards+"[") { // The file system looks such an element up by itself.
		return element
	}

	var glob strings.Builder
	for _, r := range element {
		if r == '[' || unicode.IsLetter(r) {
			fmt.Fprintf(&glob, "[%c%c%c]", r, unicode.ToLower(r), unicode.ToUpper(r))
		} else {
			glob.WriteRune(r)
		}
	}
	return glob.String()
}
