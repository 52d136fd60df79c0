package status

import "time"

// A Setting is the value of one key of "sheaf set".
type Setting struct {
	Key string `json:"key"`
	// Value is spelled as the command accepts it. It is empty if the key has none.
	Value string `json:"value"`
	// Source is "site" or "fleet" for what a hub has for one site or for all, "local" for a gateway's
	// own file, "hub" for what it has received, or "default".
	Source string `json:"source"`
}

// SettingList holds the settings that a running gateway has.
type SettingList struct {
	// Local holds those that it uses itself.
	Local []Setting `json:"local"`
	// Sites holds those that it has for one site, or for the fleet.
	Sites []Setting `json:"sites"`
}

// Reconnection describes the connections that a gateway has begun to reset, so that their clients
// connect again in split mode.
type Reconnection struct {
	Connections int `json:"connections"`
	// Duration is about how long that takes.
	Duration time.Duration `json:"duration_ns"`
}
