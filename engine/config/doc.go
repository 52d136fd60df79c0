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
// The functions that derive the settings of the gateway's parts are deprecated for other programs,
// but keep working.
package config
