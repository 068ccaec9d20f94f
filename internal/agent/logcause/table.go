package logcause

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

// damage has the words that servers share for a file that fails their checks, or that ends too early.
var damage = sign{cause: DamagedData, fatal: true, patterns: []string{
	"corrupt", "crc mismatch", "checksum mismatch", "checksum error", "checksum failed", "incorrect checksum", "invalid checksum", "wrong*checksum",
	"bad file format", "invalid database", "inconsistent tablespace", "invalid*checkpoint record", "could not locate a valid checkpoint",
	"short read", "read past EOF", "unexpected end of file reading", "unexpected end-of-input",
}}
