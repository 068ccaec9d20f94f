// Package clients tests the control plane with third-party software: clients generated from /openapi.json, an OpenID provider,
// nginx as a reverse proxy, Prometheus, and Ansible with the playbook that runs repliagent inspect.
package clients
