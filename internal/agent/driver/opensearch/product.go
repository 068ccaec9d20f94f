package opensearch

import (
	"regexp"
	"slices"

	"github.com/replicante-io/playbooks/internal/release"
)

// This file has everything in which OpenSearch and Elasticsearch differ, apart from their series in products.yaml.

// product describes one of the two.
type product struct {
	// id is also the name of its package, its jar, its script, its file and its default cluster.
	id, name  string
	mainClass string
	// property begins the names of its Java properties, and variable those of its environment variables.
	property, variable string
	// manager is its word for the elected node, and firstManagers is the setting that lets nodes found a cluster.
	manager, firstManagers string
	// supported matches the versions that the driver knows.
	supported *regexp.Regexp
	rights    string // USER stands for the driver's user
	// tiers lists the roles that store shards, in the order in which an upgrade takes their nodes.
	tiers []string
	// gates lists the oldest minor release from which each later one can be reached. The first entry that matches counts.
	gates []gate
	// removed matches the settings with which each major version, and any later one, does not start.
	removed map[int]*regexp.Regexp
	// versionBit is set in the IDs of the product's own versions.
	versionBit int
	// keepsReadOnly is the major version from which a server opens read-only indexes of two major versions before, or 0.
	keepsReadOnly int
	// byDate is true if a version cannot open the data of any version that was built after it, even one with a lower number.
	byDate bool
	security
}

// gate says that the versions that begin with "to" work only with nodes of "from" and later.
type gate struct{ to, from string }

// security names the settings of the security plugin or module.
type security struct {
	// tls is the prefix of the settings for the layer "http" or "transport", and the next three fields follow it.
	tls              string
	key, certificate string
	otherFiles       []string // the first is the keystore
	// needsFiles is true if the server is known not to start without any of these files. Otherwise that is known only of the key.
	needsFiles bool
	// off is the setting and the value that turn all security off.
	off [2]string
	// transportTLS is the default of "enabled" for the layer "transport".
	transportTLS bool
	// onByDefault is the major version that has turned security on by default. It does not start on older data unless the setting is explicit.
	onByDefault int
}

// The permissions that the driver needs.
const (
	permissions        = `"cluster:monitor/state", "cluster:monitor/nodes/info", "cluster:monitor/allocation/explain", "cluster:admin/settings/update"`
	elasticPermissions = permissions + `, "cluster:monitor/settings", "cluster:monitor/xpack/info"`
)

var openSearch = &product{id: "opensearch", name: "OpenSearch", mainClass: "org.opensearch.bootstrap.OpenSearch", property: "opensearch", variable: "OPENSEARCH",
	manager: "cluster manager", firstManagers: "cluster.initial_cluster_manager_nodes", supported: regexp.MustCompile(`^[23]\.`),
	rights: `# OpenSearch, only with the security plugin
PUT _plugins/_security/api/roles/replicante {"cluster_permissions": [` + permissions + `]}
PUT _plugins/_security/api/internalusers/USER {"password": "PASSWORD", "opendistro_security_roles": ["replicante"]}`,
	gates: []gate{{"3", "2.19"}}, versionBit: 1 << 27,
	security: security{tls: "plugins.security.ssl.%s.", key: "pemkey_filepath", certificate: "pemcert_filepath",
		otherFiles: []string{"keystore_filepath", "truststore_filepath", "pemtrustedcas_filepath"}, off: [2]string{"plugins.security.disabled", "true"}, transportTLS: true}}

var elasticsearch = &product{id: "elasticsearch", name: "Elasticsearch", mainClass: "org.elasticsearch.bootstrap.Elasticsearch", property: "es", variable: "ES",
	manager: "master", firstManagers: "cluster.initial_master_nodes", supported: regexp.MustCompile(`^(7\.17|8|9)\.`),
	rights: `# Elasticsearch, unless security is off: on each node, add the first line to roles.yml, and run the second
replicante: {cluster: [` + elasticPermissions + `]}
elasticsearch-users useradd USER -p PASSWORD -r replicante`,
	tiers: []string{"data_frozen", "data_cold", "data_warm", "data_hot", "data_content", "data"},
	gates: []gate{{"8", "7.17"}, {"9.0", "8.18"}, {"9", "8.19"}}, keepsReadOnly: 9, byDate: true,
	removed: map[int]*regexp.Regexp{
		8: regexp.MustCompile(`^(node\.(master|data|ingest|ml|transform|voting_only|remote_cluster_client|local_storage|max_local_storage_nodes)|pidfile|processors|` +
			`discovery\.zen\..+|bootstrap\.system_call_filter|cluster\.(join\.timeout|remote\.connect|routing\.allocation\.disk\.include_relocations)|` +
			`gateway\.((expected|recover_after)_(master_)?nodes|auto_import_dangling_indices)|http\.content_type\.required|(http|transport)\.tcp_no_delay|` +
			`transport\.tcp\.(port|compress|connect_timeout)|network\.tcp\.connect_timeout|search\.remote\..+|indices\.breaker\.accounting\..+|` +
			`thread_pool\.(listener\..+|search(_throttled)?\.(auto_queue_frame_size|m(in|ax)_queue_size|target_response_time))|` +
			`xpack\.(data_frame|enrich|flattened|ilm|logstash|monitoring|rollup|slm|sql|transform|vectors)\.enabled)$`),
		9: regexp.MustCompile(`^(cluster\.routing\.allocation\.disk\.watermark\.enable_for_single_data_node|tracing\.apm\..+)$`)},
	security: security{tls: "xpack.security.%s.ssl.", key: "key", certificate: "certificate", otherFiles: []string{"keystore.path", "truststore.path", "certificate_authorities"},
		needsFiles: true, off: [2]string{"xpack.security.enabled", "false"}, onByDefault: 8}}

var products = []*product{openSearch, elasticsearch}

// productOf returns the product that has a version.
func productOf(version string) *product {
	id := release.Reported(openSearch.id, nil, version).Product
	return products[slices.IndexFunc(products, func(p *product) bool { return p.id == id })]
}

// major returns 0 for a text that is no version.
func major(version string) int { return append(release.Numbers(version), 0)[0] }

// localQuery returns the query parameter that makes a node answer from its own copy of the cluster state. Elasticsearch 9 always does,
// and logs the parameter as deprecated.
func localQuery(version string) string {
	if major(version) >= 9 {
		return ""
	}
	return "&local=true"
}

// dataMarker returns an entry that each data directory of a version has.
func dataMarker(version string) string {
	if major(version) >= 8 {
		return "_state"
	}
	return "nodes"
}
