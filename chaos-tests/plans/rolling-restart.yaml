# A rolling upgrade: each node restarts once the previous one is serving. This happens twice.
name: Rolling restart
nodes: 3
lasts: 60s
workflows: 120
activities: 30
workers: 4
faults:
  - {at: 5s, do: restart, on: each, every: 30s}
