// Package patching lets machines of package lab patch and reboot themselves inside holds: by the drop-in for unattended-upgrades, and by a script.
package patching
