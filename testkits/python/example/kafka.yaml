topics:
  orders: {partitions: 6, replicas: 3, retention: 30d}
  salaries: {replicas: 3}
users:
  shop:
    password: {env: SHOP_PASSWORD}
    writes: [orders]
