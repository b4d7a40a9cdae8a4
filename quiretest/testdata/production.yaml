cluster:
  min.insync.replicas: 2
  max.connections.per.ip: 1
  message.max.bytes: 2MiB
topics:
  orders:
    partitions: 2
    replicas: 3
    retention: 30d
    configs: {min.insync.replicas: 2, remote.storage.enable: true, local.retention.ms: 1d}
  salaries: {replicas: 3}
  a: {partitions: 50}
  retired: {absent: true}
schemas:
  orders-value: {text: '"int"', type: avro}
users:
  shop:
    password: {env: QUIRE_TEST_SHOP_PASSWORD}
    writes: [orders]
  payroll:
    password: {file: missing.password}
    allow:
      - {operations: [Write], topic: salaries, host: 10.0.0.0/8}
  CN=audit,O=Example:
    writes: "*"
    deny:
      - {operations: [Write], topic: salaries}
  Group:ops:
    writes: "*"
  former: {absent: true}
quotas:
  - {user: shop, produce: 10MiB}
