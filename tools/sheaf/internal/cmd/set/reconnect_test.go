package set

import (
	"strings"
	"testing"

	"sheaf/engine/status"
	_ "sheaf/internal/testbed/testenv"
)

func TestReconnectSaysWhatItDid(t *testing.T) {
	const notAsked = "Not asked to leave the direct path, because the site "
	for direct, want := range map[*status.DirectReturn]string{
		nil:                    "",
		{}:                     "No device is on the direct path.\n",
		{Devices: 2}:           "Returning 2 devices from the direct path, as soon as the tunnel is up.\n",
		{Devices: 5, Asked: 2}: "Asked 2 sites to return the devices on the direct path to the tunnel. The last count was 5 devices.\n",
		{Offline: 1}:           notAsked + "is offline: 1 site\n",
	} {
		var out strings.Builder
		writeReconnection(&out, status.Reconnection{Direct: direct}, 0)
		if _, got, _ := strings.Cut(out.String(), "\n"); got != want {
			t.Errorf("%+v: got %q, want %q", direct, got, want)
		}
	}
}
