// Package systemd tests the systemd units of the control plane and the agent on a booted machine.
package systemd
