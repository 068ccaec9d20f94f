//go:build outside

package clients

import (
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/wait"
	"github.com/replicante-io/playbooks/tests/walkthrough"
)

// Three machines on loopback addresses are set up by replicore apply. Prometheus has the token and the configuration of the manual, and no
// certificate.
func TestPrometheusScrapesTheEtcdOfApply(t *testing.T) {
	prometheus, replicore := testenv.Program(t, "prometheus", "prometheus"), filepath.Join(testenv.Programs(t), "replicore")
	etcd, dir, port := testenv.Program(t, "etcd", "etcd"), t.TempDir(), testenv.FreePort(t)
	run := func(args ...string) {
		t.Helper()
		command := exec.CommandContext(t.Context(), replicore, args...)
		command.Dir, command.Env = dir, append(os.Environ(), "HOME="+dir, "XDG_CONFIG_HOME="+dir)
		if out, err := command.CombinedOutput(); err != nil {
			t.Fatalf("replicore %s: %v\n%s", args[0], err, out)
		}
	}
	var hosts []string
	for n := 1; n <= 3; n++ {
		hosts = append(hosts, fmt.Sprintf("127.%d.%d.%d", port/256, port%256, n)) // no other test has these addresses
	}
	run("prepare", "--host", strings.Join(hosts, ","), "--port", strconv.Itoa(port), "--etcd-port", strconv.Itoa(port-2),
		"--installation", "scraped", "--store-url", testenv.Mongo(t), "--store-database", fmt.Sprint("scraped", port))
	replacements := []string{"/usr/share/doc/replicante/prometheus", deployed(t, "prometheus"), "/etc/prometheus/replicante-ca.crt", dir + "/control-plane/ca/root.crt"}
	for i, host := range hosts {
		run("apply", "control-plane/machines.yaml", "--host", host, "--dir", filepath.Join(dir, host), "--user", "admin")
		replacements = append(replacements, fmt.Sprintf("core-%d.example:16016", i+1), fmt.Sprintf("%s:%d", host, port))
	}
	var stopLastEtcd func()
	for _, host := range hosts {
		home := filepath.Join(dir, host)
		stopLastEtcd = testenv.NewProgram(t, home+".etcd.log", etcd, "--config-file", home+"/etcd/etcd.yaml").Kill
		testenv.NewProgram(t, home+".log", replicore, "server", "--config", home+"/replicore.yaml")
	}

	blocks, err := walkthrough.Blocks("operations/monitoring.md")
	if err != nil {
		t.Fatal(err)
	}
	block := func(section string) string {
		return blocks[slices.IndexFunc(blocks, func(b walkthrough.Block) bool { return b.Section == section })].Text
	}
	wait.Within(3*time.Minute).For(t, "a token for Prometheus", func() error {
		login := exec.CommandContext(t.Context(), "sh", "-ec", block("A login for Prometheus"))
		login.Dir, login.Env = dir, append(os.Environ(), "HOME="+dir, "XDG_CONFIG_HOME="+dir, "PATH="+filepath.Dir(replicore)+":"+os.Getenv("PATH"))
		if out, err := login.CombinedOutput(); err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		return nil
	})
	replacements = append(replacements, "/etc/prometheus/replicante.token", dir+"/replicante.token")
	config := "global: {scrape_interval: 3s}\n" + strings.NewReplacer(replacements...).Replace(block("Alerts"))
	address := testenv.FreeAddress(t)
	testenv.NewProgram(t, dir+"/prometheus.log", prometheus, "--config.file", fileWith(t, dir, "prometheus.yml", config),
		"--storage.tsdb.path", dir+"/series", "--web.listen-address", address)
	await := func(query string) {
		t.Helper()
		wait.Within(3*time.Minute).For(t, query, func() error {
			answer, err := http.Get("http://" + address + "/api/v1/query?query=" + url.QueryEscape(query))
			if err != nil {
				return err
			}
			defer answer.Body.Close()
			if body, _ := io.ReadAll(answer.Body); !strings.Contains(string(body), `"value"`) {
				return fmt.Errorf("got %s", body)
			}
			return nil
		})
	}
	await(`count(etcd_mvcc_db_total_size_in_bytes / etcd_server_quota_backend_bytes) == 3`) // what ReplicanteEtcdFillsUp reads
	await(`count(count by (server_id) (etcd_server_id)) == 3`)
	await(`sum(replicante_leading) == 1`)
	await(`count(replicante_ca_expires_soon == 0) >= 6 unless count(replicante_ca_expires_soon > 0)`)
	stopLastEtcd()
	await(`sum(up{job="replicante-etcd"}) == 2 and sum(up{job="replicante"}) == 3`)
}

// deployed returns the absolute path of a file in the folder deploy.
func deployed(t *testing.T, name string) string {
	t.Helper()
	path, err := filepath.Abs("../../deploy/" + name)
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// fileWith writes an executable file, and returns its path.
func fileWith(t *testing.T, dir, name, content string) string {
	t.Helper()
	path := filepath.Join(dir, name)
	if err := os.WriteFile(path, []byte(content), 0o700); err != nil {
		t.Fatal(err)
	}
	return path
}
