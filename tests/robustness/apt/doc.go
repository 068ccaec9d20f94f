// Package apt lets apt and systemd fail under the built-in playbooks, on booted machines with Debian's Redis.
package apt
