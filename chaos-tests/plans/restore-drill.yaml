# A dump of the live database is restored into another one, and a node runs on that copy beside the cluster.
name: Restore drill
nodes: 3
lasts: 60s
workflows: 120
activities: 30
workers: 4
faults:
  - {at: 10s, do: restore-drill, lasts: 35s}
  # The copy has this node's membership row, so the drill's node finds it again after the restart.
  - {at: 25s, do: restart, on: 1}
