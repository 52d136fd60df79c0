package mosquitto

import (
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
)

func TestRecipeIsReadBack(t *testing.T) {
	for name, r := range map[string]Recipe{
		"defaults": {Site: "plant-7", Address: "10.2.0.10:1883"},
		"managed":  {Site: "Köln", Address: "[fd00::1]:1883", Managed: true, MaxSize: ordinaryMaxSize, In: []string{}},
		"no name":  {ClientID: "a", Address: "broker.test:8883", TLS: true},
		"all": {
			Site: "s", Address: "broker.test:8883", TLS: true, CA: "/etc/my ca.pem", ClientID: "# id", User: "a b", Password: `#p "q" %d\`,
			Out: []string{"a/+/b", "#"}, In: []string{"x/#", "y"}, MaxSize: MaxMaxSize, Retired: []string{"z/#"}, Refused: Refusals{true, true},
		},
	} {
		r.QueueID = "local.old"
		for _, s := range []Setting{{Port: Port}, {GatewayPort: 18830}, {GatewayPort: 18830, GatewayGuards: true}} {
			got, err := ParseRecipe(r.Render(s))
			if r.Check() != nil || err != nil || !reflect.DeepEqual(got, r) {
				t.Errorf("%s: got %+v, %v, %v", name, got, err, r.Check())
			}
		}
	}
}

func TestRecipeOfVersion1IsRead(t *testing.T) {
	text, err := os.ReadFile("testdata/bridge-0.5.0.conf")
	if err != nil {
		t.Fatal(err)
	}
	got, err := ParseRecipe(string(text))
	if want := (Recipe{Site: "plant-7", Address: "10.2.0.10:1883", QueueID: "local.plant-7"}); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v", got, err)
	}
}

func TestOnlyAnUneditedRecipeIsRead(t *testing.T) {
	text := Recipe{Site: "s", Address: "10.2.0.10:1883"}.Render(Setting{})
	for changed, want := range map[string]string{
		"":                      "did not write",
		"# mine\n" + text:       "did not write",
		text + "topic a in 1\n": "edited",
		strings.Replace(text, "version 2", "version 3", 1): "later release",
	} {
		if _, err := ParseRecipe(changed); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestRecipeCheck(t *testing.T) {
	for want, r := range map[string]Recipe{
		"password has a line break": {User: "u", Password: "secret\ntopic # both"},
		"password begins or ends":   {User: "u", Password: "secret "},
		"password is longer":        {User: "u", Password: "secret" + strings.Repeat("x", maxString-5)},
		"needs a user name":         {Password: "secret"},
		"invalid UTF-8":             {ClientID: "\xff"},
		"has a space":               {Out: []string{"a b"}},
		"no valid filter":           {In: []string{"a/#/b"}},
		"must be whole levels":      {In: []string{"a+"}},
		"no topic":                  {Out: []string{}},
		"must be from":              {MaxSize: MinMaxSize - 1},
		"to 268435455":              {MaxSize: MaxMaxSize + 1},
	} {
		r.Site = "s"
		if err := r.Check(); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret") {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	if err := (Recipe{Site: "s", User: "u", Password: strings.Repeat("x", maxString), MaxSize: MinMaxSize}).Check(); err != nil {
		t.Error(err)
	}
}

// Whatever passes the check must add no line, and must come back unchanged.
func FuzzRecipe(f *testing.F) {
	f.Add("plant-7", "a # b", "x/+")
	f.Add("a\nb", " p", "a out 1")
	f.Fuzz(func(t *testing.T, site, password, filter string) {
		_, _ = ParseRecipe(password)
		r := Recipe{Site: site, ClientID: "id", Address: "h:1", User: "u", Password: password, Out: []string{filter}}
		if r.Check() != nil {
			return
		}
		got, err := ParseRecipe(r.Render(Setting{}))
		if out, _ := got.Topics(); err != nil || got.Site != site || got.Password != password || !slices.Equal(out, r.Out) {
			t.Errorf("got %+v, %v", got, err)
		}
	})
}

func TestBridges(t *testing.T) {
	all := slices.Concat(parse("a", "connection one\naddresses h 10.0.0.1:8883 fd00::1:1 # x\nconnection two # y\nclientid c\nstart_type lazy\n"), parse("b", "address no")).Bridges()
	if len(all) != 2 || !slices.Equal(all[0].Addresses(), []string{"h:1883", "10.0.0.1:8883", "[fd00::1]:1"}) || all[1].Addresses() != nil {
		t.Fatalf("got %+v", all)
	}
	if all[0].ClientID("host") != "host.one" || all[1].ClientID("host") != "c" || !all[0].StaysConnected() || all[1].StaysConnected() {
		t.Errorf("got %+v", all)
	}
}

func TestReloadDropsQueue(t *testing.T) {
	for help, want := range map[string]bool{"": false, "mosquitto version 2.0.22": false, "mosquitto version 2.1.0": true, "mosquitto version 3.0.1": true} {
		if got := ParseRelease(help).ReloadDropsQueue(); got != want {
			t.Errorf("%q: got %v", help, got)
		}
	}
}

func TestHasPassword(t *testing.T) {
	// mosquitto_passwd 2.0.11 has written this line.
	const written = "device:$7$101$nEvaewdsPZ8o+X5G$TQQj4xbL6D3n5zIL5iKWpJqIR2EgMukE7QLICYrjHOa2bk0BRQLZflQZhqHiu/phgtyAF8ivjHdOWairphO6hA==\n"
	own, err := PasswordLine("other", "x")
	if text := own + written; err != nil || !HasPassword(text, "device", "a #b") || !HasPassword(text, "other", "x") || HasPassword(text, "device", "x") {
		t.Errorf("%v in:\n%s", err, text)
	}
}
