# The database's disk is full for a while. Writes are rejected, and nothing that was acknowledged is lost.
name: Full disk
nodes: 3
lasts: 60s
workflows: 90
activities: 20
workers: 4
faults:
  - {at: 10s, do: fill-disk, lasts: 8s, every: 25s}
