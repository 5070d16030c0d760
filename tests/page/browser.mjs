// Opens the details of services in Chromium: makes screenshots, and looks for mistakes of content, accessibility and layout.
//
// usage: node browser.mjs TOOLS SCREENSHOTS NAME=URL…
// TOOLS has the npm packages. Each mistake is one line on standard output.
// `QUORATE_BLESS=1 tests/run.sh page::details` renews the picture of the README. Look at it before you commit it.

import { copyFile } from 'node:fs/promises';

import { ask, followFakeClock, launch, report } from './chromium.mjs';

const [tools, screenshots, ...pages] = process.argv.slice(2);
const { browser, audit } = await launch(tools);
const DEVICES = {
  desktop: { size: { width: 1280, height: 720 }, unfoldedIn: 'light' },
  phone: { size: { width: 360, height: 740 }, unfoldedIn: 'dark' },
};

// What a reader sees `once` without a click, what `always` and what `never` after one, and which command a button `copies`.
const SCENES = {
  calm: { fitsOneScreen: true, once: ['traffic moves to us-east-1'] },
  blocked: {
    once: ['blocks the failover', 'database migration', 'status 503', 'seen from oslo, paris and rome', 'quoratectl unfreeze', 'switch start', 'for 5 m'],
    copies: 'quoratectl unfreeze checkout-1',
  },
  switch: { isInReadme: true, once: ['3 services send users to a dead region', 'seen from oslo, paris and rome'] },
  draining: { once: ['new switches', 'every nameserver', 'region list'] },
  'no-quorum': { once: ['no quorum', 'reaches 1 of 3', 'probes of eu-west-3 fail'], never: ['of 3 sites'] },
  blind: { once: ['<b>run</b>'], neverCopies: 'quoratectl service remove api-1' },
  hostile: { always: [['#service', '<b>503</b>'], ['#incidents', '<b>503</b>'], ['#incidents', 'still down']] },
  steps: { once: ['Lost writes'], copies: 'quoratectl switch retry app --expected-epoch 2 --wait' },
};

// Opens or closes what the page has folded at first.
const unfold = (tab, isOpen) => tab.evaluate((open) => {
  window.folded ??= document.querySelectorAll('details:not([open])');
  for (const fold of window.folded) fold.open = open;
}, isOpen);

// Runs in the page.
function cutOffElements() {
  const isCutOff = (it) => it.getBoundingClientRect().right > innerWidth || it.scrollWidth > it.clientWidth + 1;
  const boxes = [...document.querySelectorAll('main *')].filter((it) => it.clientWidth > 0 && it.checkVisibility());
  return boxes.filter(isCutOff).map((it) => it.outerHTML.slice(0, 100));
}

async function checkWords(tab, name, { once = [], always = [], never = [] }) {
  const expectCount = async (texts, wanted) => {
    const shown = await tab.innerText('main');
    for (const text of texts) {
      const count = shown.split(text).length - 1;
      if (count !== wanted) report(name, `"${text}" stands ${count} times`);
    }
  };
  await expectCount(once, 1);
  await unfold(tab, true);
  await expectCount([...never, '`', 'undefined', 'NaN'], 0);
  for (const [part, text] of always) {
    if (!(await tab.innerText(part)).includes(text)) report(name, `${part} lacks "${text}"`);
  }
  if (await tab.locator('main b').count() > 0) report(name, 'the text of an outsider became markup');
  await unfold(tab, false);
}

async function checkButtons(tab, name, { copies, neverCopies }) {
  const button = (text) => tab.getByRole('button', { name: `Copy: ${text}`, exact: true });
  if (neverCopies && await button(neverCopies).count() > 0) report(name, 'the text of an outsider has a button');
  if (!copies) return;
  await button(copies).click();
  const copied = await tab.evaluate(() => navigator.clipboard.readText());
  if (copied !== copies) report(name, `the button copies "${copied}"`);
}

async function checkLayout(tab, place, { size, unfoldedIn }, { fitsOneScreen }) {
  await tab.setViewportSize(size);
  await tab.emulateMedia({ colorScheme: 'light' });
  await tab.screenshot({ path: `${screenshots}/${place}.png`, fullPage: true });
  const height = await tab.evaluate(() => document.documentElement.scrollHeight);
  if (fitsOneScreen && height > size.height) report(place, `the page is ${height} px high, and does not fit one screen`);

  await unfold(tab, true);
  await tab.emulateMedia({ colorScheme: unfoldedIn });
  await tab.screenshot({ path: `${screenshots}/${place}-unfolded.png`, fullPage: true });
  for (const html of await tab.evaluate(cutOffElements)) report(place, `cut off: ${html}`);
  await audit(tab, place);
  await unfold(tab, false);
}

// The top of the page, down to what each site sees.
async function takeReadmePicture(tab) {
  const [width, margin] = [1100, 10];
  await tab.setViewportSize({ ...DEVICES.desktop.size, width });
  const sites = await tab.locator('#sites').boundingBox();
  const path = `${screenshots}/status-page.png`;
  await tab.screenshot({ path, clip: { x: 0, y: 0, width, height: sites.y + sites.height + margin } });
  if (process.env.QUORATE_BLESS) await copyFile(path, new URL('../../deploy/guide/status-page.png', import.meta.url));
}

for (const page of pages) {
  const [name, url] = page.split(/=(.*)/);
  const scene = SCENES[name] ?? {};
  const tab = await browser.newPage({ reducedMotion: 'reduce', permissions: ['clipboard-read'] });
  let hasNode = true;
  tab.on('console', (message) => hasNode && message.type() === 'error' && report(name, message.text()));
  tab.on('pageerror', (error) => report(name, error.stack));
  await tab.addInitScript(followFakeClock);
  await tab.goto(url);
  await tab.waitForSelector('#sites .passed');

  await checkWords(tab, name, scene);
  if (scene.isInReadme) await takeReadmePicture(tab);
  for (const [kind, device] of Object.entries(DEVICES)) await checkLayout(tab, `${name}-${kind}`, device, scene);
  await checkButtons(tab, name, scene);
  if (page !== pages.at(-1)) {
    await tab.close();
    continue;
  }

  // The test then stops the node, and the page must say so.
  hasNode = false;
  await ask('stop the node');
  await tab.evaluate(() => delete performance.now);
  const isLost = tab.getByText('This page has lost its node').waitFor({ timeout: 30000 });
  await isLost.catch(() => report(name, 'the page does not say that it has lost its node'));
  await tab.screenshot({ path: `${screenshots}/lost.png` });
}
await browser.close();
