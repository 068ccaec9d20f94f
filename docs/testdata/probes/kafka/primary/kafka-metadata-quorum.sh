#!/bin/sh
cat <<'OUT'
NodeId	LogEndOffset	Lag	LastFetchTimestamp	LastCaughtUpTimestamp	Status  	
1     	10          	0  	1798315000000     	1798315000000        	Leader  	
2     	10          	0  	1798315000000     	1798315000000        	Follower	
3     	10          	0  	1798315000000     	1798315000000        	Follower	
OUT
