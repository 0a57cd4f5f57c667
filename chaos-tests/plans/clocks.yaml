# Node clocks are skewed and corrected, while shards move between nodes that disagree about the time.
name: Clock skew
nodes: 3
lasts: 60s
workflows: 90
activities: 20
workers: 4
faults:
  - {at: 5s, do: set-clock, on: 1, by: 5s, lasts: 15s, every: 25s}
  - {at: 10s, do: set-clock, on: 2, by: -5s, lasts: 15s, every: 25s}
  - {at: 12s, do: restart, on: 3, lasts: 3s, every: 20s}
