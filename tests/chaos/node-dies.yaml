# For stores.sh, which restarts the node.
name: A node on a database server dies
lasts: 40s
workflows: 200
activities: 40
workers: 6
faults:
  - {at: 2s, do: command, run: kill -KILL $(cat node.pid), every: 3s}
