// Prints the port of the replica that ioredis reads from and the value of the key k, and then the same for node-redis.
const Redis = require('ioredis');
const { createSentinel } = require('redis');

const sentinels = [{ host: '127.0.0.1', port: Number(process.argv[2]) }];
const print = (info, value) => console.log(/tcp_port:(\d+)/.exec(info)[1], value);

async function main() {
  const io = new Redis({ sentinels, name: 'mymaster', role: 'slave' });
  print(await io.info('server'), await io.get('k'));
  const node = await createSentinel({ name: 'mymaster', sentinelRootNodes: sentinels, replicaPoolSize: 1 }).connect();
  print(await node.sendCommand(true, ['INFO', 'server']), await node.get('k'));
  process.exit(0);
}

main();
