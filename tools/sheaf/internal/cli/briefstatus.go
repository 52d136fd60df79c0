package cli

import (
	"context"

	"sheaf/engine"
	"sheaf/engine/status"
)

// BriefStatus returns a gateway's status without topics and unused lanes, which cost a large hub much time and memory.
func BriefStatus(ctx context.Context, client *engine.Client) (engine.Status, error) {
	return client.SelectStatus(ctx, status.Selection{OmitUnusedLanes: true, OmitTopics: true})
}
