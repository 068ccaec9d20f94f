package dev

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	playbooks "github.com/replicante-io/playbooks"
	"github.com/replicante-io/playbooks/api/client"
)

// examplesFile is a marker in the data directory. Once it exists, the example playbooks are never stored again.
const examplesFile = "examples-stored"

// storeExamples stores the example playbooks for the demo nodes at the first start. It does nothing if the store already has
// playbooks or audit entries, so it never undoes the user's changes or deletions.
func storeExamples(ctx context.Context, plane *client.Client, data string) error {
	done := filepath.Join(data, examplesFile)
	if _, err := os.Stat(done); err == nil {
		return nil
	}
	stored, err := plane.Playbooks(ctx)
	if err != nil {
		return fmt.Errorf("check for existing playbooks: %w", err)
	}
	written, err := plane.Audit(ctx, client.AuditFilter{Limit: 1})
	if err != nil {
		return fmt.Errorf("check for existing audit entries: %w", err)
	}
	if len(stored)+len(written) == 0 {
		files, err := exampleFiles()
		if err != nil {
			return err
		}
		if _, err := plane.Apply(ctx, files); err != nil {
			return fmt.Errorf("store the example playbooks: %w", err)
		}
	}
	if err := os.WriteFile(done, nil, 0o600); err != nil {
		return fmt.Errorf("record that the example playbooks are stored: %w", err)
	}
	return nil
}

// labelsFile is a marker in the data directory. Once it exists, the documents of the simulated clusters are never stored again.
const labelsFile = "fleet-stored"

// storeLabels stores the documents of the simulated clusters, once.
func storeLabels(ctx context.Context, plane *client.Client, data string) error {
	done := filepath.Join(data, labelsFile)
	if _, err := os.Stat(done); err == nil {
		return nil
	}
	var files []client.File
	for _, c := range simulatedFleet() {
		files = append(files, client.File{Name: c.name + ".yaml", Data: fmt.Appendf(nil, "apiVersion: replicante.io/v1\nkind: Cluster\n"+
			"metadata: {name: %s, labels: {engine: %s, env: %s}}\nspec: {description: Simulated by replicore dev}\n", c.name, c.driver, c.env)})
	}
	if _, err := plane.Apply(ctx, files); err != nil {
		return fmt.Errorf("store the labels of the simulated clusters: %w", err)
	}
	if err := os.WriteFile(done, nil, 0o600); err != nil {
		return fmt.Errorf("write the marker file for the simulated clusters' labels: %w", err)
	}
	return nil
}

// exampleFiles returns the playbooks that need no datastore.
func exampleFiles() ([]client.File, error) {
	names, err := fs.Glob(playbooks.Documents, "examples/*.yaml")
	if err != nil {
		return nil, err
	}
	files := make([]client.File, len(names))
	for i, name := range names {
		text, err := playbooks.Documents.ReadFile(name)
		if err != nil {
			return nil, err
		}
		files[i] = client.File{Name: name, Data: text}
	}
	return files, nil
}
