# The database dies, and a replica is promoted that lacks its last six seconds. Twice.
name: Lossy failover
nodes: 3
lasts: 60s
workflows: 150
activities: 40
workers: 4
faults:
  - {at: 8s, do: lossy-failover, lasts: 6s, every: 40s}
