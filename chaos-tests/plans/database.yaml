# The database is restarted, crashed and paused.
name: Database
nodes: 3
lasts: 60s
workflows: 90
activities: 20
workers: 4
faults:
  - {at: 5s, do: restart-database, lasts: 3s}
  - {at: 20s, do: kill-database, lasts: 1s}
  - {at: 35s, do: hold-database, lasts: 8s}
