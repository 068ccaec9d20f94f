package mysql

import (
	"context"
	"database/sql"
	"errors"
	"maps"
	"regexp"
	"slices"
	"strings"

	gomysql "github.com/go-sql-driver/mysql"

	"github.com/replicante-io/playbooks/internal/agent/driver"
)

// variable is a global system variable.
type variable struct {
	value  string
	public bool // true if the variable's type rules out free text
	origin origin

	// The remaining fields are empty as far as the server does not tell.
	fromFile    bool    // true if an option file has given the value
	adjusted    bool    // true if the server has chosen or corrected the value at its start
	initial     *string // the default
	numeric     bool
	least, most float64
	step        float64 // the largest block to which the server rounds, if that is known
	choices     string  // separated by commas, in the order of their numbers
	isList      bool    // true if a value can have several of the choices
	needsValue  bool    // true if its option is invalid without a value
}

// origin says where the current value of a variable comes from.
type origin int

const (
	fromStart     origin = iota // a default, an option file or the command line
	fromPersisted               // MySQL's mysqld-auto.cnf
	fromSQL                     // SET GLOBAL or SET PERSIST
	fromAnyScope                // SET GLOBAL, or just a client's SET SESSION; MySQL records both in the same way
	fromUnknown                 // a replication filter whose origin the driver may not read
)

// variables maps names to variables. The names are in lower case, and are otherwise spelled as the server spells them.
type variables map[string]variable

var (
	// notSettings matches the variables that hold the server's state, describe its program, or trigger an operation.
	notSettings = regexp.MustCompile(`^(gtid_(executed|purged|owned|binlog_state|\w+_pos)|wsrep_start_position|sql_\w+_skip_counter|` +
		`system_time_zone|version(_\w+)?|(innodb|wsrep_patch)_version|build_id|innodb_\w+_(now|abort)|innodb_monitor_reset(_all)?|group_replication_(bootstrap_group|force_members))$`)
	// enumerations matches the enumerations, addresses and other public values that a server reports as strings. MySQL reports all enumerations that way.
	enumerations = regexp.MustCompile(`^(binlog_(format|checksum|error_action|row_image|row_metadata)|(character_set|collation)_\w+|` +
		`default_(tmp_)?storage_engine|enforce_gtid_consistency|event_scheduler|gtid_mode|innodb_(flush_method|doublewrite|change_buffering)|` +
		`log_(output|timestamps)|(replica|slave)_(exec_mode|parallel_type)|rpl_semi_sync_\w+_wait_point|sql_mode|time_zone|tls_version|` +
		`transaction_isolation|bind_address|wsrep_cluster_name|innodb_(temp_)?data_file_path|` +
		`group_replication_(group_name|group_seeds|local_address|consistency|exit_state_action|ssl_mode|communication_stack|view_change_uuid))$`)
	publicTypes = regexp.MustCompile(`^((UNSIGNED )?(BIG)?INT( UNSIGNED)?|DOUBLE|BOOLEAN|ENUM|SET)$`)
	// plainAddress matches a Galera address without options, which may be free text.
	plainAddress = regexp.MustCompile(`^gcomm://([\w.:\[\]-]|, ?)*$`)
	identifier   = regexp.MustCompile(`^\w+(\.\w+)?$`)
)

// export wraps a value of the named variable, so that free text cannot leave the node.
func (all variables) export(name, value string) driver.Value {
	if all[name].public || enumerations.MatchString(name) || name == clusterAddress && plainAddress.MatchString(value) {
		return driver.Public(value)
	}
	return driver.Private(value)
}

// settings leaves out the variables that the server changes by itself.
func (all variables) settings() driver.Settings {
	galeraCounts := all["wsrep_on"].value == "ON" && all["wsrep_auto_increment_control"].value == "ON"
	inGroup := all[groupName].value != ""
	settings := driver.Settings{}
	for name, v := range all {
		if notSettings.MatchString(name) || (galeraCounts || inGroup) && strings.HasPrefix(name, "auto_increment_") || inGroup && (name == readOnly || name == superReadOnly) {
			continue
		}
		settings[name] = all.export(name, v.value)
	}
	return settings
}

// readVariables reads all global variables, and a replica's filters. That needs no privilege.
func (s *server) readVariables(ctx context.Context) (variables, error) {
	read := s.readMySQLVariables
	if s.isMaria() {
		read = s.readMariaVariables
	}
	all, err := read(ctx)
	all.complete(s)
	if err != nil || s.link() == nil {
		return all, err
	}
	filters, err := s.readFilters(ctx)
	for name, filter := range filters {
		if filter.value != "" || all[name].value != "" || all[name].origin != fromSQL { // MariaDB also reports a filter that a command has emptied
			all[name] = filter
		}
	}
	return all, err
}

func (s *server) readMariaVariables(ctx context.Context) (variables, error) {
	rows, err := s.query(ctx, s.withoutWait("SELECT variable_name, global_value, global_value_origin, variable_type, "+
		"default_value, default_value IS NULL AS no_default, numeric_min_value, numeric_max_value, enum_value_list, command_line_argument "+
		"FROM information_schema.system_variables WHERE variable_scope <> 'SESSION ONLY'"))
	all := variables{}
	for _, row := range rows {
		v := variable{value: row["global_value"], public: publicTypes.MatchString(row["variable_type"])}
		if row["global_value_origin"] == "SQL" {
			v.origin = fromSQL
		}
		v.fromFile, v.adjusted, v.numeric = row["global_value_origin"] == "CONFIG", row["global_value_origin"] == "AUTO", strings.Contains(row["variable_type"], "INT")
		v.least, _ = parseNumber(row["numeric_min_value"])
		v.most, _ = parseNumber(row["numeric_max_value"])
		if row["variable_type"] != "BOOLEAN" {
			v.choices, v.isList = row["enum_value_list"], row["variable_type"] != "ENUM"
		}
		v.needsValue = row["command_line_argument"] == "REQUIRED"
		if row["no_default"] == "0" {
			v.initial = new(row["default_value"])
		}
		all[strings.ToLower(row["variable_name"])] = v
	}
	if err != nil || !s.isGalera() {
		return all, err
	}
	v := all[providerSetting] // the table truncates this value
	if rows, err = s.query(ctx, s.withoutWait("SELECT @@global."+providerSetting+" AS value")); len(rows) > 0 {
		v.value = rows[0]["value"]
	}
	all[providerSetting] = v
	return all, err
}

func (s *server) readMySQLVariables(ctx context.Context) (variables, error) {
	rows, err := s.query(ctx, "SELECT variable_name, variable_value, variable_source, set_user, min_value, max_value "+
		"FROM performance_schema.global_variables LEFT JOIN performance_schema.variables_info USING (variable_name)")
	if err != nil {
		return nil, err
	}
	all := variables{}
	for _, row := range rows {
		name, v := strings.ToLower(row["variable_name"]), variable{value: row["variable_value"]}
		v.fromFile = slices.Contains([]string{"GLOBAL", "SERVER", "EXPLICIT", "EXTRA", "USER"}, row["variable_source"])
		v.least, _ = parseNumber(row["min_value"])
		v.most, _ = parseNumber(row["max_value"])
		switch {
		case !identifier.MatchString(name):
			continue
		case row["variable_source"] == "PERSISTED":
			v.origin = fromPersisted
		case row["variable_source"] == "DYNAMIC" && row["set_user"] != "" && row["set_user"] != "mysql.session": // otherwise the server or a plugin has set it
			if v.origin, err = s.dynamicOrigin(ctx, name); err != nil {
				return nil, err
			}
		}
		all[name] = v
	}
	maps.DeleteFunc(all, func(name string, _ variable) bool { // MySQL lists a renamed variable under both names
		_, listed := all[newWords.Replace(name)]
		return listed && newWords.Replace(name) != name
	})
	return all, s.readTypes(ctx, all)
}

// dynamicOrigin returns the origin of a MySQL variable that a client has set.
func (s *server) dynamicOrigin(ctx context.Context, name string) (origin, error) {
	const onlyGlobal = 1238
	err := s.exec(ctx, "SELECT @@session."+name)
	if refusal, refused := errors.AsType[*gomysql.MySQLError](err); refused && refusal.Number == onlyGlobal {
		return fromSQL, nil
	}
	return fromAnyScope, err
}

// readTypes marks the numbers and booleans as public. No MySQL table has the types, so they come from the columns of an empty result.
func (s *server) readTypes(ctx context.Context, all variables) error {
	names := slices.Sorted(maps.Keys(all))
	return s.scan(ctx, func(rows *sql.Rows) error {
		columns, err := rows.ColumnTypes()
		for i := range min(len(columns), len(names)) {
			v := all[names[i]]
			v.public = publicTypes.MatchString(columns[i].DatabaseTypeName())
			v.numeric = strings.Contains(columns[i].DatabaseTypeName(), "INT") && integer.MatchString(v.value)
			all[names[i]] = v
		}
		return err
	}, "SELECT @@global."+strings.Join(names, ", @@global.")+" LIMIT 0")
}

// readPersisted returns the values that SET PERSIST has saved for MySQL's next start.
func (s *server) readPersisted(ctx context.Context) (map[string]string, error) {
	rows, err := s.query(ctx, "SELECT variable_name, variable_value FROM performance_schema.persisted_variables")
	values := map[string]string{}
	for _, row := range rows {
		values[strings.ToLower(row["variable_name"])] = row["variable_value"]
	}
	return values, err
}
