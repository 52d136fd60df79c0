package status

// Reload describes a reload that took effect, wholly or in part.
type Reload struct {
	Peers  int `json:"peers"`
	Routes int `json:"routes"`
	// Unapplied explains each setting or peer file that is not in effect.
	Unapplied []string `json:"unapplied,omitempty"`
	Warnings  []string `json:"warnings,omitempty"`
}
