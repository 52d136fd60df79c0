package admin

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"iter"
	"net/http"

	"sheaf/engine/status"
)

// statusHandler responds with a [status.Gateway].
func statusHandler(g Controller) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		g.RefreshNames()
		g.FindBypass()

		v := r.URL.Query()
		peers, err := g.EachPeer(status.Selection{
			Peers:           v["peer"],
			OmitUnusedLanes: v.Has("omit_unused_lanes"),
			OmitTopics:      v.Has("omit_topics"),
		})
		if err != nil {
			refuse(w, err)
			return
		}

		w.Header().Set("Content-Type", "application/json")
		_ = writeStatus(w, g.Overview(), peers) // The client notices incomplete JSON.
	}
}

// writeStatus encodes one peer at a time. The whole status of a fleet would count against the hub's memory limit.
func writeStatus(w io.Writer, overview status.Gateway, peers iter.Seq[status.Peer]) error {
	head, err := json.Marshal(struct {
		status.Gateway
		Peers []status.Peer `json:"peers,omitempty"` // This empty field hides that of the gateway.
	}{Gateway: overview})
	if err != nil {
		return err
	}
	if _, err := fmt.Fprintf(w, `%s,"peers":[`, bytes.TrimSuffix(head, []byte("}"))); err != nil {
		return err
	}

	encoder := json.NewEncoder(w)
	separator := ""
	for p := range peers {
		if _, err := io.WriteString(w, separator); err != nil {
			return err
		}
		if err := encoder.Encode(&p); err != nil {
			return err
		}
		separator = ","
	}

	_, err = io.WriteString(w, "]}\n")
	return err
}
