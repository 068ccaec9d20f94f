package logcause

import "slices"

// signs is the table of causes. If an entry has several signs, the first counts. A server that cannot open a file often calls that a
// bad setting too, so the bad settings come late. The words for damage are the most general, and come last.
var signs = slices.Concat(serverSigns, systemErrors, badSettings, damage)

// systemErrors are the errors of the operating system, which all servers pass on. C and Go have the same texts but for their case. Java
// has some as exceptions.
var systemErrors = []sign{
	{cause: FullDisk, patterns: []string{"no space left on device", "disk quota exceeded"}},
	{cause: AddressInUse, fatal: true, patterns: []string{"address already in use", "address in use"}},
	{cause: MissingAddress, fatal: true, patterns: []string{"cannot assign requested address", "address not available", "address family not supported"}},
	{cause: MissingPermission, fatal: true, patterns: []string{"permission denied", "operation not permitted", "read-only file system", "AccessDeniedException"}},
	{cause: OpenFilesLimit, fatal: true, patterns: []string{"too many open files", "no file descriptors available"}},
	{cause: LowMemory, fatal: true, patterns: []string{"cannot allocate memory", "out of memory", "OutOfMemoryError", "std::bad_alloc"}},
	{cause: BrokenStorage, fatal: true, patterns: []string{
		"input/output error", "structure needs cleaning", "stale file handle", "stale NFS file handle", "no such device", "transport endpoint is not connected",
	}},
	{cause: FileSizeLimit, fatal: true, patterns: []string{"file too large", "file size limit exceeded"}},
	{cause: MissingLibrary, fatal: true, patterns: []string{
		"error while loading shared libraries", "cannot open shared object file", "error loading shared library", "undefined symbol: ", "version `*' not found",
		"invalid ELF header", "UnsatisfiedLinkError", "ClassNotFoundException", "NoClassDefFoundError", "ModuleNotFoundError",
	}},
	{cause: ForeignProgram, fatal: true, patterns: []string{"exec format error", "illegal instruction", "status=4/ILL", "UnsupportedClassVersionError"}},
	{cause: WrongFileType, fatal: true, patterns: []string{"is a directory", "not a directory", "too many levels of symbolic links", "NotDirectoryException"}},
	{cause: MissingFile, fatal: true, patterns: []string{"no such file or directory", "NoSuchFileException", "FileNotFoundException"}},
	{cause: UnknownHost, fatal: true, patterns: []string{
		"name or service not known", "failure in name resolution", "no address associated with hostname", "no such host", "UnknownHostException",
		"UnresolvedAddressException",
	}},
	{cause: FailedConnection, fatal: true, patterns: []string{"connection refused", "connection timed out", "no route to host", "network is unreachable"}},
	{cause: BusyResource, fatal: true, patterns: []string{"resource temporarily unavailable", "device or resource busy", "no locks available"}},
}

// serverSigns are the words that single servers have for a cause.
var serverSigns = []sign{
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
	{cause: LostMember, fatal: true, patterns: []string{
		"member * has already been bootstrapped", "tocommit(*) is out of range", "the member has been permanently removed from the cluster", // etcd
	}},
	{cause: UnformattedStorage, fatal: true, patterns: []string{"No readable meta.properties files found"}}, // Kafka
	{cause: MissingPermission, patterns: []string{"synchronization: Permission denied"}},                    // a Redis replica cannot store the data of its primary

	{cause: MissingPermission, fatal: true, patterns: []string{"data directory*has wrong ownership", "on a read-only directory"}}, // PostgreSQL and MongoDB
	{cause: LoosePermissions, fatal: true, patterns: []string{
		"data directory*has invalid permissions", "has group or world access", // PostgreSQL
		"permissions on*are too open", // MongoDB
	}},
	{cause: LowMemory, fatal: true, patterns: []string{
		"insufficient memory for the Java Runtime", "Could not reserve enough space", // Java
		"killed by the OOM killer", "Failed with result 'oom-kill'", // systemd
	}},
	{cause: OpenFilesLimit, fatal: true, patterns: []string{"'ulimit -n' of * is not enough", "max file descriptors * is too low"}}, // Redis and OpenSearch
	{cause: BusyResource, fatal: true, patterns: []string{"unable to create*native thread"}},                                        // Java, which calls this OutOfMemoryError
}

var badSettings = []sign{
	{cause: BadSetting, fatal: true, patterns: []string{
		"FATAL CONFIG FILE ERROR", "Aborting * startup because of ACL errors", // Redis and Valkey
		"unrecognized configuration parameter", "LOG: *invalid value for parameter", "LOG: *is outside the valid range for parameter", // PostgreSQL
		"LOG: *parameter * requires a ", "syntax error in file", "FATAL: *could not load *hba.conf",
		"FATAL: *requires *wal_level", "FATAL: *exists, but *wal_level* <", "FATAL: *configuration file * contains errors",
		"FATAL: *because of insufficient parameter settings",
		"[ERROR]*unknown variable", "[ERROR]*unknown option", "[ERROR]*Error while setting value", "Fatal error in defaults handling", // MariaDB and MySQL
		"Unrecognized option", "Error parsing YAML config", "Error parsing command line", "Error parsing option", // MongoDB
		"Requested option conflicts with current storage engine option", "Error during global initialization*BadValue",
		"flag provided but not defined", "invalid value*for flag", "error verifying flags", "failed to verify flags", // etcd
		"kafka.common.config.ConfigException", "kafka.common.InconsistentNodeIdException", // Kafka
		"SettingsException", "unknown setting [", // OpenSearch
		"Unrecognized VM option", "Improperly specified VM option", // Java
	}},
}

// damage has the words that servers share for a file that fails their checks, or that ends too early.
var damage = []sign{
	{cause: DamagedData, fatal: true, patterns: []string{
		"corrupt", "crc mismatch", "checksum mismatch", "checksum error", "checksum failed", "incorrect checksum", "invalid checksum", "wrong*checksum",
		"bad file format", "invalid database", "inconsistent tablespace", "invalid*checkpoint record", "could not locate a valid checkpoint",
		"short read", "read past EOF", "unexpected end of file reading", "unexpected end-of-input",
	}},
}
