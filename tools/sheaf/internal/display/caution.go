package display

import "time"

// ConfirmWindowCaution returns the sentences that accompany a long confirm_window, or nil for a short
// one. Telegraf and the Go clients of Redis and JetStream wait 5 s for a reply.
func ConfirmWindowCaution(window time.Duration) []string {
	if window < 5*time.Second {
		return nil
	}
	return []string{
		"With a confirm_window of 5 s or more, common clients time out, and then repeat or lose messages.",
		"Store and forward gets about the same bill safely; see docs/store-and-forward.md.",
	}
}
