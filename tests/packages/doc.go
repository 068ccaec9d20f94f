// Package packages tests the output of "make packages" by installing, upgrading, removing and purging it on a machine.
package packages
