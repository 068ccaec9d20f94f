// Package neighbours tests machines that carry several servers. It boots them with real servers, and uses the programs as an operator
// would. The machines record when they install a package or shut down, and the tests compare those times with the holds.
package neighbours
