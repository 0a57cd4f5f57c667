# For stores.sh. host-1 is the node's first contact point, and is not restarted.
name: A host of Cassandra dies
lasts: 50s
workflows: 100
activities: 20
workers: 6
faults:
  - {at: 8s, do: command, run: kill -STOP $(cat host-3/pid), lasts: 8s, undo: kill -CONT $(cat host-3/pid)}
  - {at: 28s, do: command, run: kill -KILL $(cat host-1/pid)}
