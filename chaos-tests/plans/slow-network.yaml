# Added latency and packet loss between nodes.
name: Slow network
nodes: 3
lasts: 60s
workflows: 90
activities: 20
workers: 4
faults:
  - {at: 5s, do: delay, by: 50ms, lasts: 20s}
  - {at: 15s, do: lose, percent: 5, lasts: 20s}
  - {at: 40s, do: delay, on: 1, by: 400ms, lasts: 10s}
