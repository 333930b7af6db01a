---
# The release archive, on the control node. Another archive upgrades the cluster.
huffleraft_archive: ""

# The inventory group that has all members of the cluster.
huffleraft_group: huffleraft

# The hosts that join as witnesses.
huffleraft_witnesses: []

# More options for huffctl init and join, such as [--listen, 10.0.0.1].
huffleraft_options: []

# Replaces the token in each run, so give it only on the command line.
huffleraft_rotate_token: false
