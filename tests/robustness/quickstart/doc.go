// Package quickstart follows docs/install.md on lab machines, from installing the packages to restarting a real cluster.
package quickstart
