# A single server on SQLite is killed repeatedly, and recovers from its database file.
name: A server dies
database: file
nodes: 1
hosts: local
lasts: 20s
workflows: 300
activities: 60
workers: 6
faults:
  - {at: 1s, do: kill, lasts: 0s, every: 1s}
