// Package quickstart follows docs/install.md on machines of package lab: from the packages to the restart of a real cluster.
package quickstart
