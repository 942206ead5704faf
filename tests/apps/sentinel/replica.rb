# Prints the port of the replica that redis-rb reads from, and the value of the key k.
require 'redis'

sentinels = [{ host: '127.0.0.1', port: Integer(ARGV[0]) }]
client = Redis.new(url: 'redis://mymaster', sentinels: sentinels, role: :slave)
puts "#{client.info('server')['tcp_port']} #{client.get('k')}"
