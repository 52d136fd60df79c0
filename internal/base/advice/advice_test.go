package advice

import (
	"errors"
	"fmt"
	"io/fs"
	"testing"
)

var shell = Shell{Config: "a b", Control: "c", Controlled: []string{"peer"}, Sudo: SudoAlways}

func TestOnlyLocalCommandsSelectTheUsersGateway(t *testing.T) {
	for want, text := range map[string]Text{
		`see "sudo sheaf peer list -c 'a b' --control c"`:         Textf(`see "%s"`, Here("sheaf peer list")),
		`run sheaf doctor there, then sudo sheaf doctor -c 'a b'`: Textf("run %s there, then %s", On("the hub", "sheaf doctor"), Here("sheaf doctor")),
		`on the hub: sudo sheaf invite 'x; y' -c 'a b'`:           Textf("on the hub: %s", Here("sudo sheaf invite", "x; y")),
		`a, and run: sudo sheaf up -c 'a b'`:                      Textf("a, and %s", Textf("run: %s", Here("sheaf up"))),
		`no peer "x: sheaf up"`:                                   Textf("no peer %q", "x: sheaf up"),
	} {
		if got := shell.Text(text); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestCommandsHaveSudoOnlyWhereItWorks(t *testing.T) {
	text := Textf("%s; %s; %s", On("the hub", "sudo sheaf set"), Here("sudo sheaf up"), Here("sheaf doctor"))
	for sudo, want := range map[Sudo]string{
		SudoAsWritten: "sudo sheaf set; sudo sheaf up; sheaf doctor",
		SudoAlways:    "sudo sheaf set; sudo sheaf up; sudo sheaf doctor",
		SudoMissing:   "sudo sheaf set; sheaf up; sheaf doctor",
		SudoNeedless:  "sheaf set; sheaf up; sheaf doctor",
	} {
		if got := (Shell{Sudo: sudo}).Text(text); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestWrappedErrorsKeepTheirCommands(t *testing.T) {
	inner := Errorf("%w; run %s", fs.ErrNotExist, Here("sheaf up"))
	err := errors.Join(fmt.Errorf("first: %w", inner), Errorf("%w, or %s", inner, Here("sheaf down")))
	const want = "first: file does not exist; run sheaf up -c f\nfile does not exist; run sheaf up -c f, or sheaf down -c f"
	if got := (Shell{Config: "f"}).Text(Of(err)); got != want || !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestKindIgnoresNamesButNotWording(t *testing.T) {
	fix := func(format, name string) string {
		return Textf("%s: %s", name, Textf(format, Here("sheaf invite", name))).Kind
	}
	if fix("run %s", "a") != fix("run %s", "b") || fix("run %s", "a") == fix("first run %s", "a") {
		t.Error("the kind must depend on the formats alone")
	}
}
