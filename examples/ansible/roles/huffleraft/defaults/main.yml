---
# A list of one may be written as that value.

# The release archive, on the control node. Another archive upgrades the cluster.
# Set it for each host if the architectures differ.
huffleraft_archive: ""

# The inventory group that has all members of the cluster.
huffleraft_group: huffleraft

# The hosts that join as witnesses.
huffleraft_witnesses: []

# More options for huffctl init and join, such as [--listen, 10.0.0.1] on a host with several
# addresses. They may also be one string.
huffleraft_options: []

# The deployments of each host but the witnesses, in the order of their creation. Each has
# a source and a directory, and may have check, service, reload, one_at_a_time, timeout and
# "state: absent".
huffleraft_deployments: []

# Replaces the token in each run, so give it only on the command line.
huffleraft_rotate_token: false
