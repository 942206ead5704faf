// express with express-session on connect-redis: a session outlives the server, ends with a logout, and expires.

'use strict';

const assert = require('node:assert/strict');
const express = require('express');
const session = require('express-session');
// The package exports its module only to `import`, which ignores NODE_PATH.
const { RedisStore } = require(`${process.env.NODE_PATH}/connect-redis/dist/connect-redis.js`);
const { run, nodeRedis, lasts, serve } = require('./common.cjs');

async function server(maxAge) {
  const store = new RedisStore({ client: await nodeRedis() });
  const app = express();
  app.use(session({ store, secret: 'secret', resave: false, saveUninitialized: false, cookie: { maxAge } }));
  app.post('/login', (request, response, next) => {
    request.session.regenerate((error) => {
      if (error) return next(error);
      request.session.user = 'Ann';
      return response.send('welcome');
    });
  });
  app.get('/visit', (request, response) => {
    if (!request.session.user) return response.status(401).send('who?');
    request.session.visits = (request.session.visits ?? 0) + 1;
    return response.send(`${request.session.user} ${request.session.visits}`);
  });
  app.post('/logout', (request, response, next) => {
    request.session.destroy((error) => (error ? next(error) : response.send('bye')));
  });
  const address = await serve(app);
  const ask = async (method, path, cookie = '') => {
    const response = await fetch(address + path, { method, headers: { cookie } });
    const setCookie = response.headers.get('set-cookie');
    return { text: await response.text(), cookie: setCookie?.split(';')[0] };
  };
  return { store, ask };
}

run(async () => {
  const first = await server(100000);
  assert.equal((await first.ask('GET', '/visit')).text, 'who?');
  const { text, cookie } = await first.ask('POST', '/login');
  assert.equal(text, 'welcome');
  assert.equal((await first.ask('GET', '/visit', cookie)).text, 'Ann 1');
  const restarted = await server(100000);
  assert.equal((await restarted.ask('GET', '/visit', cookie)).text, 'Ann 2');
  assert.equal((await first.ask('GET', '/visit', cookie)).text, 'Ann 3');
  assert.equal((await restarted.ask('GET', '/visit')).text, 'who?');

  const other = await restarted.ask('POST', '/login');
  assert.equal(await first.store.length(), 2);
  assert.deepEqual((await first.store.all()).map((each) => each.visits ?? 0).sort(), [0, 3]);
  await first.ask('POST', '/logout', cookie);
  assert.equal((await restarted.ask('GET', '/visit', cookie)).text, 'who?');
  assert.equal((await first.ask('GET', '/visit', other.cookie)).text, 'Ann 1');
  await first.store.clear();
  assert.equal(await restarted.store.length(), 0);

  const forgetful = await server(2000);
  await lasts(2000, 'a session', () => forgetful.ask('POST', '/login'), async () => await first.store.length() === 1);
});
