# For an existing cluster on Kubernetes: perdure chaos --plan own-cluster --i-own-this-cluster HOST:PORT
name: Pods come and go
lasts: 5m
workflows: 300
activities: 60
workers: 8
faults:
  - {at: 30s, do: command, run: kubectl delete pod perdure-0 --wait=false, every: 60s}
  # The undo command runs when `lasts` has passed.
  - {at: 45s, do: command, run: kubectl scale statefulset perdure --replicas=2, lasts: 30s, undo: kubectl scale statefulset perdure --replicas=3}
