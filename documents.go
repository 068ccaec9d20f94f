// Package playbooks embeds the documents and examples, so that each replica shows those of its own version.
package playbooks

import "embed"

// Documents are the Markdown files at the top and the READMEs that they link to, and the folders docs, examples and, in part, deploy.
//
//go:embed README.md CHANGELOG.md CONTRIBUTING.md SECURITY.md docs/*.md docs/*/*.md docs/images examples deploy/ansible/inspect.yml deploy/examples deploy/grafana deploy/prometheus deploy/systemd
//go:embed ARCHITECTURE.md internal/agent/README.md controller/README.md tests/README.md tests/robustness/README.md
var Documents embed.FS
