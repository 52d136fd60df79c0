package carryover

// A Link is a session of split mode, with its streams.
type Link struct{}
