# For stores.sh. The first host is the one that the node was told of first; it does not come back.
name: A host of Cassandra dies
lasts: 50s
workflows: 100
activities: 20
workers: 6
faults:
  - {at: 8s, do: command, run: kill -STOP $(cat host-3/pid), lasts: 8s, undo: kill -CONT $(cat host-3/pid)}
  - {at: 28s, do: command, run: kill -KILL $(cat host-1/pid)}
