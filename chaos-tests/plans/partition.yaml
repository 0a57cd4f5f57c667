# Network partitions between nodes, and between a node and the database. Clients can always reach every node.
name: Partitions
nodes: 3
lasts: 90s
workflows: 150
activities: 30
workers: 4
faults:
  - {at: 5s, do: part, on: any, lasts: 15s}      # one node is isolated
  - {at: 30s, do: part, on: 1, from: 2, lasts: 10s}  # both still reach the third node
  - {at: 50s, do: mute, on: any, lasts: 10s}     # one-way: it receives but cannot send
  - {at: 70s, do: part, on: any, from: database, lasts: 10s}
