//go:build outside

package opensearch

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/bcrypt"

	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/wait"
)

func TestMain(m *testing.M) { drivertest.Main(m) }

// The versions that tools/test-deps installs. Only version 2 has the security plugin.
const two, three = "2.19", "3.5"

// The versions of Elasticsearch, which all have security.
const seven, eight, nine = "7.17.29", "8.19.2", "9.1.3"

// The roles of a node.
const both, dataOnly = "cluster_manager, data", "data"

// lab is a cluster with the index "numbers". The lab's own client does not use the driver.
type lab struct {
	*drivertest.Lab
	version   string
	secured   bool
	options   string // the driver's options
	addresses []string
	client    http.Client
}

// installation returns the home directory and the JVM of a version. Version 3 runs without its Java agent, which only confines
// plugins, and takes a third of the start.
func (l *lab) installation(version string) (home string, jvm drivertest.JVM) {
	prefix := "/usr/local/lib/datastores/opensearch-" + version
	home = prefix + "/libexec/opensearch"
	if _, err := os.Stat(home + "/plugins"); err != nil {
		testenv.Absent(l, "opensearch", "OpenSearch "+version+" is not installed")
	}
	if version == two {
		return home, drivertest.JVM{Java: testenv.OldJava(l, "opensearch"), ClassPath: home + "/lib/*"}
	}
	bootstrap, _ := filepath.Glob(home + "/agent/*bootstrap*.jar")
	return home, drivertest.JVM{Java: prefix + "/lib/jvm/bin/java", ClassPath: home + "/lib/*:" + strings.Join(bootstrap, ":")}
}

// command returns the command that starts a server. It saves the start script's two extra JVMs.
func (l *lab) command(name, version string) []string {
	if l.isElastic() {
		return l.elasticCommand(name, version)
	}
	home, jvm := l.installation(version)
	manager := map[string]string{two: "allow", three: "disallow"}[version]
	return l.Unprivileged(jvm.Command(l.Lab, "-Xms512m", "-Xmx512m", "-Djava.security.manager="+manager,
		"-Dlog4j2.disable.jmx=true", "-Dlog4j.shutdownHookEnabled=false", "-Dio.netty.noUnsafe=true", "-Djava.io.tmpdir="+filepath.Join(l.Dir, name),
		"-Dopensearch.path.home="+l.home(version, home), "-Dopensearch.path.conf="+filepath.Join(l.Dir, name, "config"), "-Dopensearch.distribution.type=tar",
		"org.opensearch.bootstrap.OpenSearch")...)
}

// home returns an installation with only the modules that the tests need, which starts much faster.
func (l *lab) home(version, whole string) string {
	home := filepath.Join(l.Dir, "home-"+version)
	l.Command("mkdir", "-p", home+"/modules", home+"/plugins", home+"/bin", home+"/lib", home+"/extensions")
	l.Command("cp", "-rn", whole+"/modules/transport-netty4", home+"/modules")
	if l.secured {
		l.Command("cp", "-rn", whole+"/plugins", home)
	}
	return home
}

// addModule adds a module to the lab's installation, and returns its path.
func (l *lab) addModule(name string) string {
	modules := filepath.Join(l.Dir, "home-"+l.version, "modules")
	l.command("", l.version) // creates the installation, or skips the test
	l.Command("cp", "-r", "/usr/local/lib/datastores/opensearch-"+l.version+"/libexec/opensearch/modules/"+name, modules)
	return filepath.Join(modules, name)
}

const common = `cluster.name: lab
network.host: 127.0.0.1
cluster.routing.allocation.disk.threshold_enabled: false
`

func (l *lab) start(roles ...string) *lab {
	l.client.Transport = &http.Transport{TLSClientConfig: l.ClientTLS(), MaxIdleConnsPerHost: 8}
	var seeds, managers []string
	for i, role := range roles {
		seeds, l.addresses = append(seeds, testenv.FreeAddress(l)), append(l.addresses, testenv.FreeAddress(l))
		if strings.Contains(role, "cluster_manager") {
			managers = append(managers, fmt.Sprint("os-", i+1))
		}
	}
	l.WriteFile("snapshots/empty", "")
	l.Own(l.Dir)
	for i, role := range roles {
		name, port := fmt.Sprint("os-", i+1), func(address string) string { return strings.TrimPrefix(address, "127.0.0.1:") }
		config := common + fmt.Sprintf("node.name: %s\npath: {data: %s/%[1]s/data, logs: %[2]s/%[1]s/logs, repo: %[2]s/snapshots}\nnode.roles: [%s]\nhttp.port: %s\n"+
			"transport.port: %s\ndiscovery.seed_hosts: %s\ncluster.initial_cluster_manager_nodes: %s\n",
			name, l.Dir, role, port(l.addresses[i]), port(seeds[i]), strings.Join(seeds, ","), strings.Join(managers, ","))
		datastore := fmt.Sprintf("driver: opensearch, address: '%s', options: {%s}", l.addresses[i], l.options)
		if l.secured {
			config, datastore = config+l.secure(name+"/config/"), datastore+", user: replicante, "+l.Secured()
		}
		l.WriteFile(l.file(name), l.spell(config))
		l.WriteFile(name+"/config/log4j2.properties", "appender.c.type=Console\nappender.c.name=c\nrootLogger.level=info\nrootLogger.appenderRef.c.ref=c\n")
		l.Own(filepath.Join(l.Dir, name))
		l.Server(&drivertest.Server{Name: name, Command: l.command(name, l.version), Datastore: datastore})
	}
	l.do("GET", fmt.Sprint("/_cluster/health?wait_for_nodes=", len(roles)), "")
	l.addIndex("numbers", `"number_of_shards": 3, "number_of_replicas": 1`)
	l.awaitGreen("numbers")
	if !l.isElastic() {
		_, jvm := l.installation(l.version)
		jvm.SaveClasses(l.Lab)
	}
	return l
}

// file returns the path of a server's file in the lab.
func (l *lab) file(name string) string {
	return name + "/config/" + map[bool]string{false: "opensearch", true: "elasticsearch"}[l.isElastic()] + ".yml"
}

// spell returns a text with the product's word for the elected node.
func (l *lab) spell(text string) string {
	if l.isElastic() {
		return strings.NewReplacer("cluster_manager", "master", "cluster-manager", "master").Replace(text)
	}
	return text
}

// secure writes the files of the security plugin, and returns its settings. The driver's user gets only the rights that repliagent check prints.
func (l *lab) secure(dir string) (settings string) {
	hash, err := bcrypt.GenerateFromPassword([]byte(drivertest.Password), bcrypt.MinCost)
	l.Must(err)
	if l.isElastic() {
		return l.secureElastic(dir, hash)
	}
	for file, content := range map[string]string{
		"config":         "config: {dynamic: {authc: {basic: {http_enabled: true, order: 0, http_authenticator: {type: basic, challenge: true}, authentication_backend: {type: intern}}}}}",
		"internal_users": fmt.Sprintf("admin: {hash: %q, opendistro_security_roles: [all_access]}\nreplicante: {hash: %[1]q, opendistro_security_roles: [replicante]}", hash),
		"roles":          "replicante: {cluster_permissions: [" + permissions + "]}", "roles_mapping": "", "action_groups": "", "tenants": "", "nodes_dn": "", "whitelist": "", "allowlist": "",
	} {
		l.WriteFile(dir+"opensearch-security/"+file+".yml", "_meta: {type: "+strings.ReplaceAll(file, "_", "")+", config_version: 2}\n"+content)
	}
	for key, file := range map[string]string{"pemcert": l.TLS.CertFile, "pemkey": l.TLS.KeyFile, "pemtrustedcas": l.TLS.CAFile} {
		l.Command("cp", file, dir+key)
		settings += fmt.Sprintf("  ssl.http.%s_filepath: %[1]s\n  ssl.transport.%[1]s_filepath: %[1]s\n", key)
	}
	return "plugins.security:\n  ssl.http.enabled: true\n  ssl.http.clientauth_mode: NONE\n  nodes_dn: ['*']\n  allow_default_init_securityindex: true\n" +
		"  restapi.roles_enabled: [all_access]\n" + settings
}

func (l *lab) call(ctx context.Context, server int, method, path, body string) (string, error) {
	scheme := map[bool]string{false: "http://", true: "https://"}[l.secured]
	request, err := http.NewRequestWithContext(ctx, method, scheme+l.addresses[server]+path, strings.NewReader(body))
	if err != nil {
		return "", err
	}
	request.Header.Set("Content-Type", "application/json")
	request.SetBasicAuth("admin", drivertest.Password)
	answer, err := l.client.Do(request)
	if err != nil {
		return "", err
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	if answer.StatusCode >= 300 {
		err = fmt.Errorf("%s: %s", answer.Status, text)
	}
	return strings.TrimSpace(string(text)), err
}

// try sends a request to the first server that takes it.
func (l *lab) try(ctx context.Context, method, path, body string) (text string, err error) {
	for server := range l.Servers {
		if text, err = l.call(ctx, server, method, path, body); err == nil {
			break
		}
	}
	return text, err
}

// do repeats a request until it succeeds.
func (l *lab) do(method, path, body string) (text string) {
	l.Helper()
	wait.Within(5*time.Minute).For(l, method+" "+path, func() (err error) {
		if !slices.ContainsFunc(l.Servers, (*drivertest.Server).Running) {
			l.Fatal("all servers have ended")
		}
		ctx, cancel := context.WithTimeout(l.Context(), time.Minute)
		defer cancel()
		if text, err = l.try(ctx, method, path, body); err != nil {
			time.Sleep(time.Second) // this sleep only saves CPU time
		}
		return err
	})
	return text
}

func (l *lab) addIndex(name, settings string) {
	l.do("PUT", "/"+name+"?wait_for_active_shards=0", `{"settings": {`+settings+`}}`)
}

func (l *lab) awaitGreen(index string) {
	l.do("GET", "/_cluster/health/"+index+"?wait_for_status=green", "")
}

// set changes a setting of the cluster. The value is JSON.
func (l *lab) set(layer, key, value string) {
	l.do("PUT", "/_cluster/settings", fmt.Sprintf(`{%q: {%q: %s}}`, layer, key, value))
}

func (l *lab) settings() string { return l.do("GET", "/_cluster/settings?flat_settings", "") }

func (l *lab) Write(ctx context.Context, n int) error {
	return l.WriteOn(ctx, l.Servers[rand.N(len(l.Servers))], n)
}

func (l *lab) WriteOn(ctx context.Context, s *drivertest.Server, n int) error {
	time.Sleep(200 * time.Millisecond) // faster clients would leave a starting JVM no processor time
	_, err := l.call(ctx, slices.Index(l.Servers, s), "PUT", fmt.Sprint("/numbers/_doc/", n), "{}")
	return err
}

func (l *lab) Written(ctx context.Context) (map[int]bool, error) {
	return l.WrittenOn(ctx, l.Servers[0])
}

// WrittenOn prefers the server's own copies.
func (l *lab) WrittenOn(ctx context.Context, s *drivertest.Server) (map[int]bool, error) {
	_, widened := l.try(ctx, "PUT", "/numbers/_settings", `{"max_result_window": 1000000}`)
	_, refreshed := l.try(ctx, "POST", "/numbers/_refresh", "")
	text, err := l.call(ctx, slices.Index(l.Servers, s), "GET", "/numbers/_search?size=1000000&preference=_local&allow_partial_search_results=false&filter_path=hits.hits._id", "")
	stored := map[int]bool{}
	for _, id := range regexp.MustCompile(`\d+`).FindAllString(text, -1) {
		n, _ := strconv.Atoi(id)
		stored[n] = true
	}
	return stored, errors.Join(widened, refreshed, err)
}

// Primaries returns the elected manager.
func (l *lab) Primaries(ctx context.Context) []*drivertest.Server {
	name, _ := l.try(ctx, "GET", l.spell("/_cat/cluster_manager?h=node&cluster_manager_timeout=2s"), "")
	return slices.DeleteFunc(slices.Clone(l.Servers), func(s *drivertest.Server) bool { return s.Name != name })
}

// Elections counts the managers that have applied a cluster state of their own.
func (l *lab) Elections(context.Context) (count int, err error) {
	for _, s := range l.Servers {
		count += len(regexp.MustCompile(l.spell(`(?m)^cluster-manager node changed .* current \[\{`)+s.Name+`\}`).FindAllString(s.Log(), -1))
	}
	if count == 0 {
		return 0, errors.New("no log tells of an election")
	}
	return count, nil
}

// addBulky creates an index whose one copy is not on the given server, and takes about a minute to copy at 20 kB/s.
func (l *lab) addBulky(avoid string) {
	l.addIndex("bulky", `"number_of_replicas": 0, "routing.allocation.exclude._name": "`+avoid+`"`)
	var text strings.Builder
	for range 50_000 {
		fmt.Fprint(&text, rand.Int64(), " ")
	}
	l.do("PUT", "/bulky/_doc/1", `{"text": "`+text.String()+`"}`)
	l.do("POST", "/bulky/_flush", "")
}

// Lag makes a node recover a copy slowly. A started copy cannot lag, because each write waits for it.
func (l *lab) Lag(replica *drivertest.Server) func() {
	l.addBulky(replica.Name)
	holder := l.do("GET", "/_cat/shards/bulky?h=node", "")
	l.set("persistent", "indices.recovery.max_bytes_per_sec", `"20kb"`)
	l.do("PUT", "/bulky/_settings", `{"index": {"number_of_replicas": 1, "routing.allocation": {"exclude._name": null, "include._name": "`+holder+","+replica.Name+`"}}}`)
	return func() {
		l.set("persistent", "indices.recovery.max_bytes_per_sec", "null")
		l.do("DELETE", "/bulky", "")
	}
}

func (l *lab) Paused(context.Context) error {
	if all := l.settings(); strings.Contains(all, "allocation") {
		return errors.New(all)
	}
	return nil
}
