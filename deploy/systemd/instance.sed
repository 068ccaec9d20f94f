# Turns repliagent.service into the template repliagent@.service, which runs each further node of a machine.
s|^Description=.*|& %i|
s|/etc/replicante/repliagent\.yaml|/etc/replicante/nodes/%i/repliagent.yaml|
s|^StateDirectory=.*|StateDirectory=replicante-nodes/%i|
s|systemctl edit repliagent|&@INSTANCE|
