package mosquitto

import (
	"testing"

	"sheaf/internal/testbed/stored"
)

func TestStoredRecipesOpen(t *testing.T) {
	wantRecipe := func(broker string) func(*testing.T, stored.Files) {
		return func(t *testing.T, f stored.Files) {
			r, err := ParseRecipe(stored.Read(t, f.Path("sheaf-bridge.conf")))
			if err != nil {
				t.Fatal(err)
			}
			stored.Want(t, "the broker, and whether it is managed", []any{r.Address, r.Managed}, broker)
			stored.Want(t, "the login", []string{r.Site, r.ClientID, r.User, r.Password}, "[plant depot site secret]")
			stored.Want(t, "the topics", [][]string{r.Out, r.In}, "[[site/# cmd/#] [cmd/all/#]]")
			stored.Want(t, "the queue and the size limit", []any{r.QueueID, r.MaxSize}, "[local.depot 65536]")
		}
	}
	stored.Each(t, "recipe/relayed", wantRecipe("[10.2.0.10:1883 false]"))
	stored.Each(t, "recipe/managed", wantRecipe("[10.99.0.1:1883 true]"))
}
