package live

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"strconv"
)

// legend is States as JSON.
var legend = func() []byte {
	text, err := json.Marshal(States)
	if err != nil {
		panic(err) // encoding strings and booleans cannot fail
	}
	return text
}()

// snapshotMessage returns a server-sent event with the run and the states of all its nodes. The argument head is the run as JSON.
func snapshotMessage(head []byte, revision string, states []byte) []byte {
	return fmt.Appendf(nil, "event: snapshot\ndata: {\"run\":%s,\"grid\":%q,\"legend\":%s,\"states\":%q}\n\n",
		head, revision, legend, base64.StdEncoding.EncodeToString(states))
}

// deltaMessage returns a server-sent event with the states of the changed nodes, which are given by index. The argument head is the
// run as JSON, or nil to omit the run.
func deltaMessage(head []byte, changes []int, states []byte) []byte {
	text := make([]byte, 0, 64+len(head)+len(changes)*12)
	text = append(text, "event: delta\ndata: {"...)
	if head != nil {
		text = append(append(append(text, `"run":`...), head...), ',')
	}
	text = append(text, `"changes":[`...)
	for i, at := range changes {
		if i > 0 {
			text = append(text, ',')
		}
		text = strconv.AppendInt(append(text, '['), int64(at), 10)
		text = strconv.AppendInt(append(text, ','), int64(states[at]), 10)
		text = append(text, ']')
	}
	return append(text, "]}\n\n"...)
}
