// Package config parses and validates a gateway's TOML configuration. [Config] has a field for
// each key, and docs/reference/configuration.md describes their values. Get one from [Load] or [Parse], or write
// it as a struct literal, which may use the same spellings as a file.
//
// A file passes through four steps:
//
//  1. decode matches the file against the fields of [Config] and records the line of every key.
//  2. migrate replaces deprecated values and collects warnings.
//  3. check validates the values. Its errors start with a key, from which the line is found.
//  4. resolvePaths interprets relative paths, if the configuration came from a file.
//
// A new key needs a tagged field, its validation and a row in docs/reference/configuration.md.
//
// Programs that embed a gateway need only the types, their methods, and the functions that load them.
// The functions that derive the settings of the gateway's parts are marked "Only sheaf itself needs this".
//
// The subfolders belong to the sheaf program:
//
//	configedit   edits a file, and keeps its comments and layout
//	setkeys      implements the keys of "sheaf set"
//	sitekeys     lists the keys that a hub can set for its sites
//	tabledir     lists the files of a directory of peers or VM ports
//	tomlvalue    defines the values that also cross the control socket
//	tomlsize     refuses a file that would take too much memory to parse
//	binding      combines the lists of the protocols key
//	topicfilter  parses and matches the filters of the urgent key
//	splittimes   defines the limits and defaults of the durations in [split]
package config
