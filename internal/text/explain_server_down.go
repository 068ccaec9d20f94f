package text

import (
	"strings"
)

// explainServerDown gives the command that reads the log a line of its own, so that the command can be copied.
func explainServerDown(v values) draft {
	proof, command := v.reason("proof"), v.text("log_command")
	if v["proof"] == nil {
		proof.Cause = v.text("message")
	}
	d := v.headline(when(v["after_step"] == true, "the server did not stay up after step {step}"), "the server did not start").
		causeLines(values{"Logged": proof.Logged, "Proof": proof.Cause}.sentences("Its log reports {Logged}.", "The agent reports: {Proof}.")...)
	switch place, entry := v.text("log_place"), v.text("log_entry"); {
	case entry != "":
		d = d.causeLines("The error that ended it is in " + place + ":").causeLines(strings.Split(entry, "\n")...).causeLines("Print it on the node: " + command)
	case place != "":
		d = d.causeLines("The error that ended it is in "+place+".", "Print it on the node: "+command)
	case command != "":
		d = d.causeLines("Read its log on the node: " + command)
	case v["proof"] != nil:
		d = d.advice("Read its log on the node. The agent does not know where that log is, because datastore.log_file is not set.")
	}
	return d.advice("{instead}").advice(when(v.text("instead") == "", "Fix the cause, then retry the run. The retry starts the server."),
		when(v["primary"] == true, "It was the primary, and may have lost writes that its replicas have. To keep those, promote a replica instead."))
}
