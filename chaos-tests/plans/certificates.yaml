# A node's certificate expires while another node restarts. Peers cannot connect to it until it is renewed.
name: Expired certificates
nodes: 3
lasts: 60s
workflows: 90
activities: 20
workers: 4
faults:
  - {at: 5s, do: expire-certificate, on: 1, lasts: 20s}
  - {at: 10s, do: restart, on: 2}
  - {at: 35s, do: expire-certificate, on: all, lasts: 10s}
