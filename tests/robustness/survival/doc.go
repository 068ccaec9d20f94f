// Package survival tests the prediction of a start against the real start. Each case boots a machine with a server from Debian's
// packages, asks repliagent inspect, replictl doctor and a plan, and then restarts the server or reboots the machine.
package survival
