// socket.io servers on different nodes, tied together by its adapters for Redis: one over channels and patterns
// (ioredis), one over shard channels (node-redis), one over a stream. Each server counts the others, by PUBSUB or by
// what they say of themselves, and waits for as many answers.

'use strict';

const assert = require('node:assert/strict');
const { createServer } = require('node:http');
const { once } = require('node:events');
const { Cluster } = require('ioredis');
const { Server } = require('socket.io');
const { io } = require('socket.io-client');
const { createAdapter, createShardedAdapter } = require('@socket.io/redis-adapter');
const { createAdapter: createStreamAdapter } = require('@socket.io/redis-streams-adapter');
const { run, ioredis, nodeRedis, until } = require('./common.cjs');

const PORTS = process.argv.slice(2).map(Number);

/** A server that is tied to the others by an adapter. */
async function server(adapter) {
  const http = createServer();
  const server = new Server(http, { adapter });
  server.on('connection', (socket) => {
    socket.on('join', async (room, joined) => joined(await socket.join(room)));
    socket.on('say', (room, text) => server.to(room).emit('said', text));
  });
  server.on('add', (one, other, answer) => answer(one + other));
  http.listen(0, '127.0.0.1');
  await once(http, 'listening');
  const client = io(`http://127.0.0.1:${http.address().port}`, { transports: ['websocket'], forceNew: true });
  const heard = [];
  client.on('said', (text) => heard.push(text));
  await once(client, 'connect');
  return { server, client, heard };
}

/** What is said to a room on one server is heard in it on all, once, and all servers answer each other. */
async function areOne(servers) {
  const [first, second, third] = servers;
  for (const { server } of servers) {
    await until('every server knows of all', async () => await server.of('/').adapter.serverCount() === servers.length);
  }
  await first.client.emitWithAck('join', 'red');
  await third.client.emitWithAck('join', 'red');
  for (let n = 0; n < 50; n += 1) {
    second.client.emit('say', 'red', n);
  }
  first.server.emit('said', 'to all');
  const numbers = Array.from({ length: 50 }, (_, n) => n);
  const said = ({ heard }) => heard.filter((text) => text !== 'to all');
  await until('all have heard it', () => servers.every(({ heard }) => heard.includes('to all'))
    && said(first).length >= 50 && said(third).length >= 50);
  assert.deepEqual(said(first), numbers);
  assert.deepEqual(said(third), numbers);
  assert.deepEqual(said(second), []);

  assert.equal((await second.server.fetchSockets()).length, servers.length);
  assert.equal((await second.server.in('red').fetchSockets()).length, 2);
  assert.deepEqual(await first.server.serverSideEmitWithAck('add', 1, 2), [3, 3]);
}

/** The stream adapter reads from `$`, so a server misses what is added before its first XREAD, even once it is counted. */
async function readTheStream(servers) {
  const reading = new Set();
  servers.forEach(({ client }, own) => client.on('probe', (from) => from !== own && reading.add(own)));
  await until('every server reads the stream', () => {
    servers.forEach(({ server }, own) => server.emit('probe', own));
    return reading.size === servers.length;
  });
}

run(async () => {
  const overChannels = (port) => createAdapter(ioredis({ port }), ioredis({ port }));
  await areOne(await Promise.all(PORTS.map((port) => server(overChannels(port)))));

  // A cluster client adds up the subscribers that each node reports.
  const cluster = (port) => new Cluster([{ host: '127.0.0.1', port }]);
  const overACluster = (port) => createAdapter(cluster(port), cluster(port), { key: 'cluster' });
  await areOne(await Promise.all(PORTS.map((port) => server(overACluster(port)))));

  const overAStream = (port) => createStreamAdapter(ioredis({ port }), { channelPrefix: 'streams', heartbeatInterval: 500 });
  const readers = await Promise.all(PORTS.map((port) => server(overAStream(port))));
  await readTheStream(readers);
  await areOne(readers);

  const client = (port) => nodeRedis({ url: `redis://127.0.0.1:${port}` });
  const overShardChannels = async (port) => createShardedAdapter(await client(port), await client(port));
  await areOne(await Promise.all(PORTS.map(async (port) => server(await overShardChannels(port)))));
});
