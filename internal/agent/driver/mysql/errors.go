package mysql

import (
	"errors"
	"slices"

	gomysql "github.com/go-sql-driver/mysql"
)

// isMissingRight reports whether a query has failed for lack of a privilege or a plugin.
func isMissingRight(err error) bool {
	const unknownTable, tableDenied, columnDenied, noSuchTable, privilegeNeeded = 1109, 1142, 1143, 1146, 1227
	return hasNumber(err, unknownTable, tableDenied, columnDenied, noSuchTable, privilegeNeeded)
}

// deniesAccess reports whether a server has rejected the driver's login, or a query for lack of a privilege.
func deniesAccess(err error) bool {
	const denied, hostNotAllowed, deniedByPlugin, mustChangePassword, passwordExpired, locked, needsTLS, lockedInMariaDB = 1045, 1130, 1698, 1820, 1862, 3118, 3159, 4151
	return isMissingRight(err) || hasNumber(err, denied, hostNotAllowed, deniedByPlugin, mustChangePassword, passwordExpired, locked, needsTLS, lockedInMariaDB)
}

// isFull reports whether the server has no free connection for the login.
func isFull(err error) bool {
	const tooManyConnections, tooManyOfUser, limitOfUser = 1040, 1203, 1226
	return hasNumber(err, tooManyConnections, tooManyOfUser, limitOfUser)
}

// isTimeout reports whether the server has ended a query because of one of its time limits.
func isTimeout(err error) bool {
	const lockWait, statementTime, executionTime = 1205, 1969, 3024
	return hasNumber(err, lockWait, statementTime, executionTime)
}

// hasNumber reports whether err is a server's error with one of these numbers.
func hasNumber(err error, numbers ...uint16) bool {
	refusal, answered := errors.AsType[*gomysql.MySQLError](err)
	return answered && slices.Contains(numbers, refusal.Number)
}
