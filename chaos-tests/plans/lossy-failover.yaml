# The database crashes, and a replica that lags by six seconds is promoted. This happens twice.
name: Lossy failover
nodes: 3
lasts: 60s
workflows: 150
activities: 40
workers: 4
faults:
  - {at: 8s, do: lossy-failover, lasts: 6s, every: 40s}
