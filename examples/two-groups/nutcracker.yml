# Divides the keys between two groups. Each address is that of a group's HAProxy.
groups:
  listen: 127.0.0.1:6379
  redis: true
  redis_auth: replace-me-with-a-password-of-your-own
  hash: murmur
  hash_tag: "{}"
  distribution: ketama
  # An ejected group's keys would be read and written on the other group.
  auto_eject_hosts: false
  # With more connections, the commands of one client could overtake each other.
  server_connections: 1
  timeout: 10000
  # The names decide where a key lives. Never change them, their weights or their number.
  servers:
    - 127.0.0.1:6381:1 first
    - 127.0.0.1:6382:1 second
