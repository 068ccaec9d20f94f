// Package containers tests servers that Docker, Compose, Podman and quadlets run on booted machines. It uses the programs as an operator
// would, and judges their predictions by the real restart, the real creation of a container, and the real reboot.
//
// Each machine has its own registry, registry.test:5000. Its images imitate the official ones; testdata/machine/images.sh builds them.
package containers
