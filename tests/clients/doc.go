// Package clients tests the control plane with third-party software: clients generated from /openapi.json, an OpenID provider, and
// nginx as a reverse proxy.
package clients
