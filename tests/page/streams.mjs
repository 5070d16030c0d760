// Opens the page in ten tabs of one browser, and then behind a link that stops carrying its open connections.
//
// usage: node streams.mjs TOOLS SCREENSHOTS HOST:PORT

import { once } from 'node:events';
import { connect, createServer } from 'node:net';

import { launch, report } from './chromium.mjs';

const [tools, , address] = process.argv.slice(2);
const { browser } = await launch(tools);
// Less than the life of a stream, whose end would free a connection too.
const PATIENCE = { timeout: 40000 };

// The page's header has the time of the node, which goes on only while it is live.
async function expectLive(tab, place) {
  const isLive = tab.locator('body:not(.lost) header').getByText('Live from').waitFor(PATIENCE);
  await isLive.catch(() => report(place, 'the page is not live'));
}

const tabs = await browser.newContext();
for (let number = 1; number <= 10; number += 1) {
  const tab = await tabs.newPage();
  await tab.goto(`http://${address}/`, PATIENCE);
  await expectLive(tab, `tab ${number}`);
}
for (const [place, tab] of tabs.pages().entries()) {
  const isRefreshed = tab.waitForRequest(/overview/, PATIENCE);
  if (place < 9) await isRefreshed.catch(() => report(`tab ${place + 1}`, 'it does not ask again'));
  else isRefreshed.catch(() => {});
  await expectLive(tab, `tab ${place + 1}`);
}
await tabs.close();

const [host, port] = address.split(':');
const upstreams = [];
const link = createServer((client) => {
  const upstream = connect(port, host);
  for (const socket of [client, upstream]) socket.on('error', () => {});
  client.pipe(upstream).pipe(client);
  upstreams.push(upstream);
});
await once(link.listen(0, host), 'listening');
const tab = await browser.newPage();
await tab.goto(`http://${host}:${link.address().port}/`);
await expectLive(tab, 'behind the link');
// The page may reconnect at once, and then shows its loss too briefly for a look from outside.
await tab.evaluate(() => new MutationObserver(() => {
  if (document.body.innerText.includes('This page has lost its node')) document.documentElement.dataset.wasLost = 'yes';
}).observe(document.body, { subtree: true, childList: true }));
for (const upstream of upstreams) upstream.unpipe().destroy();
await tab.locator('html[data-was-lost]').waitFor(PATIENCE);
await expectLive(tab, 'after the silence');
await browser.close();
process.exit();
