# A minimal plan: one of three nodes is killed, and one clock is skewed.
name: A node dies
nodes: 3
lasts: 10s
workflows: 20
activities: 5
workers: 3
faults:
  - {at: 1s, do: set-clock, on: any, by: -3s, lasts: 6s}
  - {at: 3s, do: kill, on: any, lasts: 1s}
