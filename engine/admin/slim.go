//go:build slim

package admin

import "net/http"

// slim is true in the slim build, which has neither metrics nor the page.
const slim = true

// metricsHandler is never called, because Listen refuses the address.
func metricsHandler(Reporter, bool) http.Handler { return http.NotFoundHandler() }
