package logcause

// signs is the table of causes. If a line has several signs, the first counts. A server that cannot open a file often calls that a
// bad setting too, so the bad settings come last.
var signs = []sign{
	{cause: ExpiredCertificate, patterns: []string{
		"certificate has expired", "certificate expired", "certificate is not yet valid", "tls: expired certificate", // OpenSSL and Go
		"CertificateExpiredException", "CertificateNotYetValidException", "validity check failed", "certificate_expired", // Java
		"certificate is expired or not yet valid", // MongoDB
	}},
	{cause: UntrustedCertificate, patterns: []string{
		"certificate verify failed", "alert unknown ca", // OpenSSL
		"certificate signed by unknown authority", "tls: unknown certificate authority", "tls: bad certificate", "x509: certificate is valid for", // Go
		"PKIX path building failed", "Path does not chain with any of the trust anchors", // Java
		"SSL peer certificate validation failed", // MongoDB
	}},
	// Each of these lines is written only for a connection between members. A client's wrong password must not match.
	{cause: RefusedLogin, patterns: []string{
		"could not connect to the primary server*authentication failed", "could not connect to the primary server*no password supplied", // PostgreSQL
		"could not connect to the primary server*pg_hba.conf",
		"Unable to AUTH to MASTER", "Unexpected reply to PSYNC from master: -NOAUTH", "Unexpected reply to PSYNC from master: -NOPERM", // Redis
		"Unable to AUTH to PRIMARY", "Unexpected reply to PSYNC from primary: -NOAUTH", "Unexpected reply to PSYNC from primary: -NOPERM", // Valkey
		"Slave I/O*Access denied for user", "Replica I/O*Access denied for user", // MariaDB and MySQL
		`"user":"__system"*AuthenticationFailed`, `"principalName":"__system"*AuthenticationFailed`, `"Heartbeat failed*AuthenticationFailed`, // MongoDB
		"Connection to node *failed authentication due to: Authentication failed", // Kafka
	}},
	{cause: MissingSegment, patterns: []string{
		"could not receive data from WAL stream*has already been removed", "could not start WAL streaming*can no longer access replication slot", // PostgreSQL
		"Got fatal error 1236*Could not find first log file name", "Got fatal error 1236*purged", // MariaDB and MySQL
		"too stale to use candidate as a sync source", "Too stale to catch up", // MongoDB
		"wal: file not found", // etcd
	}},
	{cause: FullDisk, patterns: []string{"No space left on device", "no space left on device", "Disk quota exceeded", "disk quota exceeded"}},
	{cause: MissingPermission, patterns: []string{"synchronization: Permission denied"}}, // a Redis replica cannot store the data of its primary

	{cause: AddressInUse, fatal: true, patterns: []string{"Address already in use", "address already in use", "Address in use"}},
	{cause: MissingPermission, fatal: true, patterns: []string{
		"Permission denied", ": permission denied", "AccessDeniedException", "Read-only file system", "read-only file system",
		"data directory*has invalid permissions", "data directory*has wrong ownership", "private key file*has group or world access", // PostgreSQL
		"permissions on*are too open", "on a read-only directory", // MongoDB
	}},
	{cause: LowMemory, fatal: true, patterns: []string{
		"Cannot allocate memory", "Out Of Memory allocating", "Out of memory", "fatal error: *out of memory", // C and Go
		"OutOfMemoryError", "insufficient memory for the Java Runtime", "Could not reserve enough space", // Java
		"killed by the OOM killer", "Failed with result 'oom-kill'", // systemd
	}},
	{cause: BadSetting, fatal: true, patterns: []string{
		"FATAL CONFIG FILE ERROR", "Aborting Redis startup because of ACL errors", // Redis
		"unrecognized configuration parameter", "LOG: *invalid value for parameter", "LOG: *is outside the valid range for parameter", // PostgreSQL
		"LOG: *parameter * requires a ", "syntax error in file", "FATAL: *could not load pg_hba.conf", "FATAL: *requires wal_level", "FATAL: *exists, but wal_level <",
		"FATAL: *because of insufficient parameter settings",
		"[ERROR]*unknown variable", "[ERROR]*unknown option", "[ERROR]*Error while setting value", "Fatal error in defaults handling", // MariaDB and MySQL
		"Unrecognized option", "Error parsing YAML config", "Error parsing command line", "Error parsing option", // MongoDB
		"flag provided but not defined", "invalid value*for flag", "error verifying flags", "failed to verify flags", // etcd
		"kafka.common.config.ConfigException", "kafka.common.InconsistentNodeIdException", // Kafka
		"SettingsException", "unknown setting [", // OpenSearch
	}},
}

// aboutClients marks the lines that quote a client, or that are about its connection.
var aboutClients = []string{
	"STATEMENT:  ", "statement: ", "DETAIL:  parameters", "LOG: * execute ", "QUERY:  ", "CONTEXT:  ", "could not accept SSL connection", // PostgreSQL
	"Error accepting a client connection",                                                                // Redis
	`"Slow query"`,                                                                                       // MongoDB
	"auth: permission denied", "etcdserver: permission denied", "rejected connection on client endpoint", // etcd
}

// harmless marks the lines about a problem that does not keep the server from starting.
var harmless = []string{
	"# WARNING", "Failed to write PID file", // Redis
	"WARNING:  ",          // PostgreSQL
	"[Warning]", "[Note]", // MariaDB and MySQL
	`"s":"W"`,                          // MongoDB
	`"level":"info"`, " W | ", " I | ", // etcd, whose JSON log has some fatal errors as warnings
	" WARN ", "[WARN ", // Java
}

// banners are the patterns of the line with which a server, or systemd, reports a start.
var banners = []string{
	"oO0OoO0OoO0Oo * is starting", "LOG: *starting PostgreSQL", "Starting MariaDB", "mysqld*starting as process", `"MongoDB starting"`,
	"etcdmain: etcd Version", `"starting an etcd server"`, "Registered*kafka:type=kafka.Log4jController", "version[*pid[",
	"Starting *.service",
}
