# Nodes are killed with SIGKILL, one at a time, and restarted.
name: Nodes die
nodes: 3
lasts: 60s
workflows: 120
activities: 30
workers: 4
faults:
  - {at: 5s, do: kill, on: any, lasts: 3s, every: 10s}
  # Paused for longer than the failure detector waits.
  - {at: 20s, do: hold, on: any, lasts: 10s, every: 25s}
