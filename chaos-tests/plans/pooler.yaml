# Nodes reach the database through PgBouncer in transaction mode. PgBouncer is killed and paused; then a node is killed
# and the database restarts.
name: Pooler
nodes: 3
lasts: 60s
workflows: 90
activities: 20
workers: 4
faults:
  - {at: 8s, do: kill-pooler, lasts: 2s}
  - {at: 18s, do: hold-pooler, lasts: 5s}
  - {at: 28s, do: kill, on: any}
  - {at: 38s, do: restart-database, lasts: 1s}
