package tun

// A resetSender lets the gateway send the resets of reset.go. The alias keeps the field out of the public API when
// an [Interface] embeds it.
type resetSender = Sender
