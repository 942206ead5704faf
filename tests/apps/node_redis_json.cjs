// node-redis's JSON client, over RESP2 and RESP3.

'use strict';

const assert = require('node:assert/strict');
const { run, nodeRedis } = require('./common.cjs');

/** @param {import('redis').RedisClientType} client */
async function documents(client) {
  const { json } = client;
  const key = 'node:user';
  const user = { name: 'Zoë', age: 41, admin: false, tags: ['a'], home: { 'zip-code': '10115', age: 120.5 } };
  assert.equal(await json.set(key, '$', user), 'OK');
  assert.equal(await json.set(key, '$', {}, { condition: 'NX' }), null);
  assert.deepEqual(await json.get(key), user);
  assert.deepEqual(await json.get(key, { path: ['$..age', '$.home.zip-code'] }), {
    '$..age': [41, 120.5],
    '$.home.zip-code': ['10115'],
  });
  assert.deepEqual(await json.numIncrBy(key, '$..age', 1), [42, 121.5]);
  assert.deepEqual(await json.numMultBy(key, '$.age', 2), [84]);
  assert.deepEqual(await json.type(key, { path: '$..age' }), ['integer', 'number']);
  assert.deepEqual(await json.toggle(key, '$.admin'), [1]);
  assert.deepEqual(await json.strAppend(key, '!', { path: '$.name' }), [5]);
  assert.deepEqual(await json.arrAppend(key, '$.tags', 'c', { d: 1 }), [3]);
  assert.deepEqual(await json.arrInsert(key, '$.tags', 1, 'b'), [4]);
  assert.deepEqual(await json.arrIndex(key, '$.tags', 'c'), [2]);
  assert.deepEqual(await json.arrPop(key, { path: '$.tags' }), [{ d: 1 }]);
  assert.deepEqual(await json.arrTrim(key, '$.tags', 1, -1), [2]);
  assert.deepEqual(await json.objKeys(key, { path: '$.home' }), [['zip-code', 'age']]);
  assert.equal(await json.merge(key, '$', { home: null, admin: null }), 'OK');
  assert.equal(await json.clear(key, { path: '$.age' }), 1);
  assert.equal(await json.mSet([{ key: 'node:other', path: '$', value: { tags: [] } }]), 'OK');
  assert.deepEqual(await json.mGet([key, 'node:other', 'none'], '$.tags[?(@ != "b")]'), [['c'], [], null]);
  const replies = await client.multi().json.get(key).json.del(key).exec();
  assert.deepEqual(replies, [{ name: 'Zoë!', age: 0, tags: ['b', 'c'] }, 1]);
}

run(async () => {
  for (const RESP of [2, 3]) await documents(await nodeRedis({ RESP }));
});
