//go:build integration

package page_test

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/tests/apitest"
)

func TestUndeliveredNotificationsAreResentFromThePage(t *testing.T) {
	t.Parallel()
	plane := apitest.New(t)
	plane.Elect("core-1", "http://core-1:1")
	server := plane.Serve("core-1")
	post := func(path, mediaType, body string) (answer struct{ ID string }) {
		t.Helper()
		response, err := http.Post(server.URL+"/api/v1"+path, mediaType, strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		if err := json.NewDecoder(response.Body).Decode(&answer); err != nil || response.StatusCode >= 300 {
			t.Fatalf("POST %s: %s, %v", path, response.Status, err)
		}
		return answer
	}
	post("/apply", "application/yaml", apitest.Playbook)
	run := post("/runs", "application/json", `{"playbook":"restart","cluster":"demo"}`).ID
	plane.GiveUp(run, "chat", "connection refused")
	tab := openTab(t, openBrowser(t), server.URL)
	tab.awaitText("Notifications that did not arrive")
	tab.awaitText("connection refused")
	tab.click("Send again")
	tab.awaitText("replictl notify retry chat " + run)
	tab.awaitText("hook chat is sent 1 event")
	tab.click("Send")
	tab.await("nothing is undelivered", "!document.body.innerText.includes('did not arrive')")
	if delivery, err := plane.Delivery(t.Context(), run, "chat"); err != nil || !delivery.Pending() {
		t.Errorf("the hook is not told again: %+v, %v", delivery, err)
	}
}
