package mysql

import (
	"context"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/handover"
	"github.com/replicante-io/playbooks/internal/agent/machine"
)

// MariaDB's read_only does not stop an account with READ_ONLY ADMIN, or with SUPER before 10.11. Nor does it stop a procedure or an event
// that runs as such an account, whoever calls it.

// account is a user or a role.
type account struct{ user, host string } // a role has no host

// String returns the account as a stored program names its definer.
func (a account) String() string { return a.user + "@" + a.host }

func (a account) isLocal() bool {
	return slices.Contains([]string{"localhost", "127.0.0.1", "::1"}, a.host)
}

// privileged describes who could write to a read-only server.
type privileged struct {
	right    string // the privileges, for a message
	accounts []account
	// Of those accounts, active has the users that can log in from another machine, or have a session. It lacks the agent's.
	active []account
	// procedures may write, and run as one of the accounts.
	procedures []storedProgram
}

const (
	// mariaAccounts reads a user's own privileges as the server has loaded them. No view shows those of a role, so they come from the bits
	// READ_ONLY ADMIN (33) and SUPER (15). The server adds the former to an account that got SUPER before 10.11.
	mariaAccounts = `SELECT user, host, JSON_VALUE(priv, '$.is_role') IN ('true', '1') AS is_role, JSON_VALUE(priv, '$.account_locked') IN ('true', '1') AS locked,
		CONCAT(user, '@', host) = CURRENT_USER() AS is_own,
		IF(JSON_VALUE(priv, '$.is_role') IN ('true', '1'),
			CAST(JSON_VALUE(priv, '$.access') AS UNSIGNED) & (1 << 33 | IF(? OR IFNULL(JSON_VALUE(priv, '$.version_id'), 0) < 101100, 1 << 15, 0)) > 0,
			CAST(CONCAT('''', user, '''@''', host, '''') AS BINARY) IN (SELECT CAST(grantee AS BINARY) FROM information_schema.user_privileges
				WHERE privilege_type = 'READ_ONLY ADMIN' OR ? AND privilege_type = 'SUPER')) AS privileged
		FROM mysql.global_priv ORDER BY user, host`
	mariaProcedures = `SELECT CONCAT(db, '.', name) AS name, definer FROM mysql.proc
		WHERE type IN ('PROCEDURE', 'PACKAGE BODY') AND security_type = 'DEFINER' AND db NOT IN ` + systemDatabases + `
		AND body_utf8 RLIKE '(?i)(^|[^a-z_])(INSERT|UPDATE|DELETE|REPLACE|CREATE|ALTER|DROP|RENAME|TRUNCATE|CALL|EXECUTE)([^a-z_]|$)' ORDER BY 1`
)

// readPrivileged needs the name of the driver's usual user.
func (s *server) readPrivileged(ctx context.Context, monitor string) (p privileged, err error) {
	superWrites := !s.atLeast(10, 11)
	accounts, err := s.query(ctx, mariaAccounts, superWrites, superWrites)
	if err != nil {
		return p, err
	}
	grants, err := s.query(ctx, "SELECT user, host, role FROM mysql.roles_mapping")
	if err != nil {
		return p, err
	}
	sessions, err := s.query(ctx, "SELECT DISTINCT user FROM information_schema.processlist WHERE command NOT LIKE 'Binlog Dump%' AND command <> 'Connect'")
	if err != nil {
		return p, err
	}
	p = findPrivileged(accounts, grants, sessions, monitor)
	p.right = "READ_ONLY ADMIN"
	if superWrites {
		p.right += " and SUPER"
	}
	procedures, err := s.readPrograms(ctx, mariaProcedures)
	p.procedures = p.definersOf(procedures)
	return p, err
}

// findPrivileged follows the grants of roles. Any user can set a role that was granted to it, and has the privileges of the role PUBLIC.
func findPrivileged(accounts, grants, sessions []fields, monitor string) (p privileged) {
	can := map[account]bool{}
	for _, row := range accounts {
		can[account{row["user"], row["host"]}] = row["privileged"] == "1"
	}
	for grown := true; grown; {
		grown = false
		for _, row := range grants {
			if grantee := (account{row["user"], row["host"]}); can[account{user: row["role"]}] && !can[grantee] {
				can[grantee], grown = true, true
			}
		}
	}
	for _, row := range accounts {
		a := account{row["user"], row["host"]}
		if !can[a] && !can[account{user: "PUBLIC"}] {
			continue
		}
		p.accounts = append(p.accounts, a)
		ofAgent := a.user == monitor || row["is_own"] == "1"
		// A session does not tell its account. One with the name of the administrative user is taken for the agent's.
		connected := slices.ContainsFunc(sessions, func(s fields) bool { return s["user"] == a.user }) &&
			!slices.ContainsFunc(accounts, func(other fields) bool { return other["user"] == a.user && other["is_own"] == "1" })
		if row["is_role"] != "1" && !ofAgent && (connected || !a.isLocal() && row["locked"] != "1") {
			p.active = append(p.active, a)
		}
	}
	return p
}

// definersOf returns the programs that run as a privileged account.
func (p privileged) definersOf(programs []storedProgram) []storedProgram {
	return slices.DeleteFunc(slices.Clone(programs), func(program storedProgram) bool {
		return !slices.ContainsFunc(p.accounts, func(a account) bool { return a.String() == program.definer })
	})
}

// problems returns a refusal for each user that the agent's file does not accept.
func (p privileged) problems(file *driver.HandOverConfig) (problems []handover.Problem) {
	seen := map[string]bool{}
	refuses := func(user string) bool {
		defer func() { seen[user] = true }()
		return !seen[user] && !file.Accepts("account:"+user)
	}
	const accept = "if it never writes during a hand-over, add account:%s to datastore.hand_over.accept"
	for _, a := range p.active {
		if refuses(a.user) {
			problems = append(problems, handover.Refusal("read_only would not stop the account %s", a).
				Advise("revoke %s from it and from its roles; or, "+accept, p.right, a.user))
		}
	}
	for _, procedure := range p.procedures {
		if user := procedure.definer[:strings.LastIndexByte(procedure.definer, '@')]; refuses(user) {
			ofUser := slices.DeleteFunc(slices.Clone(p.procedures), func(other storedProgram) bool { return other.definer != procedure.definer })
			problems = append(problems, handover.Refusal("read_only would not stop the procedures that run as %s: %s", procedure.definer, namesOf(ofUser)).
				Advise("give them SQL SECURITY INVOKER, or a definer without %s; or, "+accept, p.right, user))
		}
	}
	return problems
}

func namesOf(programs []storedProgram) string {
	var names []string
	for _, program := range programs {
		names = append(names, program.name)
	}
	return machine.Some(names)
}
