// Command ogen starts a run and waits for it to end, using the client that ogen generates in the folder api. Its arguments are URL
// CA_FILE TOKEN PLAYBOOK CLUSTER.
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log"
	"net/http"
	"os"
	"strings"
	"time"

	ogen "github.com/ogen-go/ogen/http"

	"example.org/ogen/api"
)

type token string

func (t token) Bearer(context.Context, api.OperationName) (api.Bearer, error) {
	return api.Bearer{Token: string(t)}, nil
}

const text = `
apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: %s}
spec:
  stages: [{name: only, steps: [{name: try, action: agent.replicante.io/test.success}]}]
`

func main() {
	if err := start(context.Background(), os.Args[1], os.Args[2], token(os.Args[3]), os.Args[4], os.Args[5]); err != nil {
		log.Fatal(err)
	}
}

func start(ctx context.Context, url, caFile string, as token, playbook, cluster string) error {
	roots := x509.NewCertPool()
	if pem, err := os.ReadFile(caFile); err != nil || !roots.AppendCertsFromPEM(pem) {
		return errors.Join(errors.New("no certificate of an authority"), err)
	}
	trusting := &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}, Timeout: time.Minute}
	client, err := api.NewClient(url, as, api.WithClient(trusting))
	if err != nil {
		return err
	}
	files := &api.ApplyReqMultipartFormData{File: []ogen.MultipartFile{{Name: playbook + ".yaml", File: strings.NewReader(fmt.Sprintf(text, playbook))}}}
	if _, err := client.Apply(ctx, files, api.ApplyParams{}); err != nil {
		return fmt.Errorf("apply: %w", err)
	}
	request := &api.RunRequest{Playbook: playbook, Cluster: api.NewOptString(cluster)}
	plan, err := client.Plan(ctx, request, api.PlanParams{})
	if err != nil {
		return fmt.Errorf("plan: %w", err)
	}
	run, err := client.StartRun(ctx, request, api.StartRunParams{IdempotencyKey: api.NewOptString("start-" + playbook)})
	for err == nil && run.State != "DONE" && run.State != "FAILED" {
		time.Sleep(100 * time.Millisecond)
		run, err = client.GetRun(ctx, api.GetRunParams{ID: run.ID})
	}
	if err != nil {
		return fmt.Errorf("run: %w", err)
	}
	fmt.Printf("%s planned, %s\n", plan.Playbook.Name, run.State)
	return nil
}
