// Package apt tests how the built-in playbooks handle failures of apt and systemd. It uses booted machines with Debian's Redis.
package apt
