// Package apt tests how the built-in playbooks use apt, dnf and systemd, and handle their failures. It uses booted machines with Debian's Redis.
package apt
