// Command join enrols a site with the engine of the release that it is built in. Unlike
// "sheaf join", it does not inspect the host or look for a gateway that runs there.
//
//	join TOKEN CONFIG
package main

import (
	"context"
	"log"
	"os"

	"sheaf/engine"
)

func main() {
	token, err := engine.ParseToken(os.Args[1])
	if err == nil {
		_, _, err = engine.Join(context.Background(), engine.JoinOptions{Token: token, Config: os.Args[2]})
	}
	if err != nil {
		log.Fatal(err)
	}
}
