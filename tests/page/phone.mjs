// A person with a phone signs in, gets an alert, and approves a promotion. `tests/cluster/phone/approval.rs` has the cluster.
//
// usage: node phone.mjs TOOLS SCREENSHOTS

import { ask, launch, report } from './chromium.mjs';

const [tools, screenshots] = process.argv.slice(2);
const { browser, audit } = await launch(tools);
// The certificate is the test's own.
const phone = await browser.newContext({ viewport: { width: 360, height: 640 }, isMobile: true, hasTouch: true, ignoreHTTPSErrors: true });
phone.setDefaultTimeout(60000);
const tab = await phone.newPage();
tab.on('pageerror', (error) => report('the page', error.stack));
const MARKUP = '<b>a migration</b>';
// The provider holds the write until the page has got so many events, one each second.
const SLOW_EVENTS = 10;

const button = (name) => tab.getByRole('button', { name, exact: true });
const photograph = (name) => tab.screenshot({ path: `${screenshots}/phone-${name}.png` });

// A thumb cannot reach what needs scrolling.
async function tapInView(target) {
  await target.waitFor();
  const { y, height } = await target.boundingBox();
  if (y < 0 || y + height > tab.viewportSize().height) report(String(target), `it is not on the first screen: ${y}`);
  await target.tap();
}

async function signIn() {
  const links = (await ask('sign-in links')).split(' ');
  // A proxy must not lend its own address to strangers.
  for (const path of ['/', '/overview', '/metrics']) {
    const answer = await tab.goto(new URL(path, links[0]).href);
    if (answer.status() !== 403) report(path, `a stranger gets ${answer.status()}`);
  }
  for (const link of links) {
    await tab.goto(link);
    if (link === links[0]) await audit(tab, 'sign-in');
    await button('Sign in').tap();
    await tab.getByText('Signed in as ada (operator)').waitFor();
  }
  await tab.goto(links[0]);
  await button('Sign in').tap();
  await tab.getByText('link was used').waitFor();
}

const regionsThatAre = (role) => tab.locator(`#sites article.${role} h3`).allTextContents().then(String);

// The page is read first. It may learn of a change after DNS has it, but must never be ahead.
async function compareWithDns(moment, mayLag = false) {
  const [shown, answered] = [await regionsThatAre('active'), await ask('the region in DNS')];
  const lags = mayLag && answered === 'east' && ['west', 'west,east'].includes(shown);
  if (shown !== answered && !lags) report(moment, `the page shows "${shown}" as active, and DNS answers ${answered}`);
  return shown;
}

// The header has the time of the last event.
async function nextEvent() {
  const before = await tab.innerText('header');
  await tab.waitForFunction((text) => document.querySelector('header').innerText !== text, before);
}

async function approve() {
  const link = await ask('an outage, and the link of its alert');
  // The chat is another site.
  await tab.goto('about:blank');
  await tab.setContent(`<a href="${link}">Open the status page</a>`);
  await tapInView(tab.getByRole('link'));

  await button('Approve the switch').waitFor();
  if (!await button('Abort the switch, and return to west').isVisible()) report('the alert', 'the page offers no abort');
  await compareWithDns('before the approval');
  await photograph('alert');
  await tapInView(button('Approve the switch'));

  await tab.locator('#preview').getByText('Promoting region east').waitFor();
  await compareWithDns('at the preview');
  await photograph('preview');
  await audit(tab, 'preview');
  await tapInView(button('Confirm'));
  await tab.locator('#dialog').waitFor({ state: 'hidden' });
}

async function followSlowProvider() {
  await tab.waitForSelector('#sites article.next');
  for (let events = 0; events < SLOW_EVENTS; events += 1) {
    await compareWithDns('while the provider waits');
    const text = await tab.innerText('main');
    if (!text.includes('Users of app get errors') || text.includes('traffic moved')) report('while the provider waits', text);
    await nextEvent();
  }
  await photograph('waiting');

  await ask('the provider publishes');
  const published = performance.now();
  while (await compareWithDns('after the write', true) !== 'east') {
    if (performance.now() - published > 60000) throw new Error('the page does not follow DNS');
    await nextEvent();
  }
  console.error(`MEASURED the page follows DNS within ${Math.round(performance.now() - published)} ms`);
  await photograph('moved');
}

// What a person types stays text, on the page and in the next preview.
async function freezeAndUnfreeze() {
  await tab.locator('#commands summary').tap();
  await button('Stop automatic switches').tap();
  await tab.getByLabel('Reason').fill(MARKUP);
  await button('Confirm').tap();
  await tab.locator('#service').getByText(MARKUP).waitFor();
  await button('Allow automatic switches again').tap();
  await tab.locator('#preview').getByText(MARKUP).waitFor();
  await button('Confirm').tap();
  await button('Stop automatic switches').waitFor();
}

// Another tab signs out. This one must not blame its node.
async function signOut() {
  const other = await phone.newPage();
  await other.goto(tab.url());
  await other.getByRole('button', { name: 'Sign out' }).tap();
  for (const each of [other, tab]) await each.getByText('Sign in with a link').waitFor();
}

try {
  for (const part of [signIn, approve, followSlowProvider, freezeAndUnfreeze, signOut]) await part();
} catch (error) {
  await photograph('failure');
  report('the page', `${error.stack} ${await tab.innerText('body')}`);
}
await browser.close();
