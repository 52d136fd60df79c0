package hostsetup

import (
	"strings"
	"testing"

	"sheaf/tools/sheaf/internal/clitest"
	"sheaf/tools/sheaf/internal/mosquitto"
)

func TestMosquittoHazards(t *testing.T) {
	type files = map[string]string
	const other = mosquittoDir + "/my file.conf"
	listeners := clitest.ReadText(t, "testdata/listeners-0.3.0.conf")
	bridge := clitest.ReadText(t, "testdata/bridge-0.3.0.conf")
	for name, test := range map[string]struct {
		files  files
		repair string // It is empty if there is no hazard.
	}{
		"stock":                  {files{mosquitto.MainFile: stockMosquitto}, ""},
		"old listeners":          {files{mosquittoFile: listeners}, "/d' " + mosquittoFile + " && sudo service mosquitto restart"},
		"renamed":                {files{other: listeners}, "/d' '" + other + "' &&"},
		"disabled":               {files{mosquittoFile + ".old": listeners}, ""},
		"commented out":          {files{mosquittoFile: "#" + listeners}, ""},
		"second password file":   {files{mosquittoFile: listeners + "listener 8883\npassword_file /etc/mine\n"}, "remove that line"},
		"anonymous elsewhere":    {files{mosquittoFile: listeners, other: "listener 1884\nallow_anonymous true\n"}, "remove that line"},
		"not our recipe":         {files{other: "per_listener_settings true\n"}, ""},
		"old bridge":             {files{other: bridge}, "queue_qos0_messages/d' '" + other + "' &&"},
		"saved on Windows":       {files{mosquitto.MainFile: strings.ReplaceAll(bridge, "\n", "\r\n")}, "/d' " + mosquitto.MainFile},
		"in another directory":   {files{mosquitto.MainFile: "include_dir /data/\n", "/data/a.conf": bridge}, "/d' /data/a.conf"},
		"included with a slash":  {files{mosquitto.MainFile: "include_dir " + mosquittoDir + "/\n", other: bridge}, "queue_qos0_messages/d"},
		"QoS 0 without a bridge": {files{other: "queue_qos0_messages true\n"}, ""},
		"current bridge":         {files{other: clitest.ReadText(t, "../../../../examples/store-and-forward.conf")}, ""},
	} {
		hazards, err := newFakeHost(t, test.files).MosquittoHazards()
		ok := len(hazards) == 0
		if test.repair != "" {
			ok = len(hazards) == 1 && strings.Contains(hazards[0].Repair, test.repair)
		}
		if !ok || err != nil {
			t.Errorf("%s: got %q and error %v, want the repair %q", name, hazards, err, test.repair)
		}
	}
}

func TestMosquittoFileSizeIsBounded(t *testing.T) {
	for size, readable := range map[int]bool{mosquitto.MaxFileSize: true, mosquitto.MaxFileSize + 1: false} {
		h := newFakeHost(t, map[string]string{mosquitto.MainFile: stockMosquitto, mosquittoFile: strings.Repeat("#", size)})
		if _, err := h.MosquittoHazards(); (err == nil) != readable {
			t.Errorf("%d bytes: error %v", size, err)
		}
	}
}
