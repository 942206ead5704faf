// Increments a counter through GLIDE's standalone client, and prints its value.
//   glide.cjs (Standard | Static | DiscoverAll) PORT...
'use strict';

const { GlideClient, NodeDiscoveryMode } = require('@valkey/valkey-glide');

async function main() {
  const [mode, ...ports] = process.argv.slice(2);
  const addresses = ports.map((port) => ({ host: '127.0.0.1', port: Number(port) }));
  const client = await GlideClient.createClient({ addresses, nodeDiscoveryMode: NodeDiscoveryMode[mode], requestTimeout: 10_000 });
  console.log(await client.incr('counter'));
  client.close();
}

main();
