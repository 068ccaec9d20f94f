package config

// SQL configures the login of the driver patroni to PostgreSQL.
type SQL struct {
	User     string        `key:"user" usage:"the user that the driver logs in to PostgreSQL as (default: replicante)"`
	Password *Secret       `key:"password" usage:"where to read that user's password (default: no password)"`
	Database string        `key:"database" usage:"the database to log in to (default: postgres)"`
	TLS      *DatastoreTLS `key:"tls" usage:"enables TLS for connections to PostgreSQL. Write {} to trust the system's roots"`
}

// check validates the settings. The receiver may be nil.
func (q *SQL) check(s *source) {
	if q == nil {
		return
	}
	if q.Password != nil {
		q.Password.check(s, "datastore.sql.password", "password")
	}
	q.TLS.check(s, "datastore.sql.tls")
}

// driverKeys returns the settings without the password, by config key. The receiver may be nil.
func (q *SQL) driverKeys() map[string]string {
	keys := map[string]string{}
	if q == nil {
		return keys
	}
	keys["sql.user"], keys["sql.database"] = q.User, q.Database
	if t := q.TLS; t != nil {
		keys["sql.tls.ca_file"], keys["sql.tls.cert_file"], keys["sql.tls.key_file"], keys["sql.tls.verify"] = t.CAFile, t.CertFile, t.KeyFile, t.Verify
	}
	return keys
}

// SQLTLS returns the section sql.tls from the result of DriverKeys, or nil if there is none.
func SQLTLS(keys map[string]string) *DatastoreTLS {
	verify, given := keys["sql.tls.verify"]
	if !given {
		return nil
	}
	return &DatastoreTLS{CAFile: keys["sql.tls.ca_file"], CertFile: keys["sql.tls.cert_file"], KeyFile: keys["sql.tls.key_file"], Verify: verify}
}
