// Package patching tests lab machines that patch and reboot themselves inside holds. They use either the drop-in for
// unattended-upgrades or a script.
package patching
