//go:build outside

package survival

var sentinelTrials = group{"sentinel", server{"redis-sentinel", "sed -i 's/ 6379 2$/ 6379 1/' $SF; systemctl enable -q --now redis-server redis-sentinel; until redis-cli pubsub channels | grep -q hello; do sleep 0.1; done", redis.seed,
	"redis-cli -e -p 26379 ping; redis-cli pubsub channels | grep hello; " + redis.read, ""}, []trial{
	{name: "its file", twin: "chmod 600 $SF", fault: "chown root $SF", names: "its Sentinel", reboots: true},
	{name: "its unit", twin: "systemctl reenable -q redis-sentinel", fault: "systemctl disable -q redis-sentinel", names: "its Sentinel", reboots: true, refusesReboot: true},
}}
