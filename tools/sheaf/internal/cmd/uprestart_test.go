//go:build linux && !slim

package cmd

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"sheaf/engine/version"
	"sheaf/internal/base/carryover"
	"sheaf/internal/testbed/logtest"
	"sheaf/internal/testbed/supervisor"
)

func TestProgramTakesOverOnlyFromReleasesUpToItsOwn(t *testing.T) {
	const reachesConfig = "missing.toml"
	for release, want := range map[string]string{
		"0.9.0": reachesConfig, version.Number: reachesConfig, version.Number + "1": "is older", "100.0.0": "is older",
		"next": "no release number",
	} {
		if err := checkTakeOver(release, filepath.Join(t.TempDir(), reachesConfig)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("release %s: got %v, want an error with %q", release, err, want)
		}
	}
}

func TestInterruptIsARestartOnlyIfAHandoverCanWork(t *testing.T) {
	const agrees = `[ "$*" = "up --takes-over ` + version.Number + ` --config sheaf.toml" ]`
	for _, test := range []struct {
		name, script string
		room         int
		wantRestart  bool
		wantLog      string
	}{
		{"all is well", agrees, 1, true, ""},
		{"no store", agrees, 0, false, ""},
		{"an older release", "echo 'sheaf: unknown flag' >&2; exit 2", 1, false, "cannot take over (exit status 2): unknown flag"},
	} {
		store := supervisor.NewStore(t, test.room)
		t.Setenv("NOTIFY_SOCKET", store.Socket)
		s := &succession{program: filepath.Join(t.TempDir(), "sheaf")}
		if err := os.WriteFile(s.program, []byte("#!/bin/sh\n"+test.script), 0o700); err != nil {
			t.Fatal(err)
		}

		var log logtest.Buffer
		cause := s.stopCause(t.Context(), "sheaf.toml", slog.New(slog.NewTextHandler(&log, nil)))
		restart, isRestart := errors.AsType[*carryover.Restart](cause)
		files, _ := store.Inheritance()
		if isRestart != test.wantRestart || (len(files) > 0) != test.wantRestart {
			t.Errorf("%s: got the cause %v and %d stored files, want a restart: %v", test.name, cause, len(files), test.wantRestart)
		}
		if got := log.String(); !strings.Contains(got, test.wantLog) || (got == "") != (test.wantLog == "") {
			t.Errorf("%s: got the log %q, want %q", test.name, got, test.wantLog)
		}
		if isRestart && restart.Leave(new(carryover.Handover)) != nil {
			t.Errorf("%s: the handover has not been left", test.name)
		}
	}
}
