// Opens overviews in Chromium, and checks what a person sees without scrolling, on a desktop and on a phone.
//
// usage: node first_screen.mjs TOOLS SCREENSHOTS SCENE…
// A scene is JSON: its `name`, its `url`, the `level` of its trouble, and the service that must be `first`.
// A single scene is also clicked through. Each mistake is one line on standard output.

import { followFakeClock, launch, report } from './chromium.mjs';

const [tools, screenshots, ...scenes] = process.argv.slice(2);
const { browser, audit } = await launch(tools);
const SIZES = { desktop: { width: 1280, height: 720 }, phone: { width: 360, height: 640 } };
const SIGNS = { calm: '✓', note: '→', warning: '!', urgent: '✗' };
const BYTES_LIMIT = 100000;
const ROWS = '#grid tbody tr';
// A single service has its details in place of a row.
const TITLE = '#service .title';

// Runs in the page: notes the size of the first event.
function measureEvents() {
  window.EventSource = class extends EventSource {
    constructor(url) {
      super(url);
      this.addEventListener('message', ({ data }) => { window.eventBytes ??= new Blob([data]).size; });
    }
  };
}

async function checkSize(tab, { name }) {
  const bytes = await tab.evaluate(() => performance.getEntries().reduce((sum, it) => sum + (it.transferSize ?? 0), window.eventBytes));
  console.error(`MEASURED the first screen of ${name} loads ${bytes} bytes`);
  if (!(bytes < BYTES_LIMIT)) report(name, `the first screen loads ${bytes} bytes`);
}

async function checkTab(tab, { name, level }) {
  const title = await tab.title();
  if (!title.startsWith(SIGNS[level])) report(name, `the title is ${title}`);
  const icon = await tab.getAttribute('#icon', 'href');
  if (icon !== await tab.getAttribute('#sentence img', 'src')) report(name, `the icon is ${icon}`);
}

async function checkScreen(tab, { name, level, first }, device) {
  const place = `${name}-${device}`;
  const { width, height } = SIZES[device];
  await tab.setViewportSize({ width, height });
  await tab.screenshot({ path: `${screenshots}/${place}.png` });
  const row = `${ROWS}.is-${level}:first-child:has(a:text-is("${first}"))`;
  const title = `${TITLE}:has(h2:text-is("${first}")):has(.pill.is-${level})`;
  for (const selector of [`.banner.is-${level}`, '#answer strong', '#next-step', '#nodes', `${row}, ${title}`]) {
    const found = tab.locator(selector);
    const box = await found.count() > 0 && await found.boundingBox();
    const isInside = box && box.x >= 0 && box.y >= 0 && box.x + box.width <= width && box.y + box.height <= height;
    if (!isInside) report(place, `${selector} is not on the first screen: ${JSON.stringify(box)}`);
  }
}

// A reader filters, opens a service, loads its address again, and goes back.
async function checkNavigation(tab, { name, first }) {
  const onlyRow = `${ROWS}:only-child a:text-is("${first}")`;
  await tab.fill('#filter', `${first}.example`);
  await tab.waitForSelector(onlyRow);
  await audit(tab, name);
  await tab.click(onlyRow);
  await tab.reload();
  await tab.waitForSelector(`${TITLE} h2:text-is("${first}")`);
  await tab.getByText('All services').click();
  await tab.waitForSelector(`${ROWS}:nth-child(2)`);
}

for (const scene of scenes.map((text) => JSON.parse(text))) {
  const tab = await browser.newPage({ reducedMotion: 'reduce' });
  tab.on('console', (message) => message.type() === 'error' && report(scene.name, message.text()));
  tab.on('pageerror', (error) => report(scene.name, error.stack));
  await tab.addInitScript(measureEvents);
  await tab.addInitScript(followFakeClock);
  await tab.goto(scene.url);
  await tab.waitForSelector(`${ROWS}, ${TITLE}`);
  await checkSize(tab, scene);
  await checkTab(tab, scene);
  for (const device of Object.keys(SIZES)) await checkScreen(tab, scene, device);
  if (scenes.length === 1) await checkNavigation(tab, scene);
  await tab.close();
}
await browser.close();
