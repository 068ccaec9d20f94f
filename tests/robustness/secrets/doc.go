// Package secrets tests that secret values reach only the commands that need them. It searches the files, logs and responses of a
// real installation for leaks.
package secrets
