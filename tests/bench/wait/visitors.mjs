// usage: node visitors.mjs TOOLS RESOLVER HOST…
//
// For each host, an open page and new visitors ask four times a second. The hosts begin spread over a minute, which is how long
// Chromium keeps an address. Prints `ready`; then, for each host, when the new region first served, in ms since 1970.

import { Resolver } from 'node:dns/promises';
import { get } from 'node:https';
import { createRequire } from 'node:module';
import { setTimeout as sleep } from 'node:timers/promises';

const [tools, server, ...hosts] = process.argv.slice(2);
const INTERVAL = 250;
const resolver = new Resolver();
resolver.setServers([server]);

// A visitor with no cache but that of the resolver.
async function visit(host) {
  const [address] = await resolver.resolve4(host);
  return new Promise((resolve, reject) => {
    const options = { host: address, servername: host, headers: { host }, rejectUnauthorized: false, agent: false };
    get(options, (answer) => {
      let text = '';
      answer.on('data', (part) => (text += part)).on('end', () => resolve(text));
    }).on('error', reject);
  });
}

// Returns when the new region answers, with the time at which that request was sent.
async function untilMoved({ host, interval }, ask = (name) => fetch(`https://${name}/`).then((answer) => answer.text())) {
  for (;;) {
    const sent = Date.now();
    const text = await ask(host).catch(() => '');
    if (text.includes('"region":"us"')) return sent;
    await new Promise((resolve) => setTimeout(resolve, sent + interval - Date.now()));
  }
}

const browser = await createRequire(`${tools}/node_modules/`)('playwright-core').chromium.launch({
  executablePath: '/usr/bin/chromium',
  args: ['--disable-gpu', '--disable-quic', '--disable-background-networking', '--disable-component-update', '--no-proxy-server',
    '--disable-features=LocalNetworkAccessChecks'],
});
const page = await browser.newPage({ ignoreHTTPSErrors: true });
await page.goto(`https://${hosts[0]}/static.txt`);

// The digit at the end of a host's first label is its round.
const roundOf = (host) => Number(host.match(/(\d+)\./)[1]);
const rounds = Math.max(...hosts.map(roundOf)) + 1;
const results = hosts.map(async (host) => {
  await sleep((60_000 * roundOf(host)) / rounds);
  const task = { host, interval: INTERVAL };
  const [open, fresh] = await Promise.all([page.evaluate(untilMoved, task), untilMoved(task, visit)]);
  return { host, open, fresh };
});
await sleep(60_000 - 30_000 / rounds);
console.log('ready');
console.log(JSON.stringify(await Promise.all(results)));
await browser.close();
