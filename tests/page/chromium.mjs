// What the scripts of this folder share: Chromium, the checks of accessibility and width, and the form of a mistake.

import { createRequire } from 'node:module';
import { readFileSync } from 'node:fs';
import { createInterface } from 'node:readline';

export const report = (place, text) => console.log(`${place}: ${text.replaceAll('\n', ' ')}`);

// The test keeps only this output.
process.on('uncaughtException', (error) => {
  report('the script', error.stack);
  process.exit(1);
});

let answers = null;

// Asks the test for something, and waits for its answer.
export async function ask(request) {
  answers ??= createInterface({ input: process.stdin })[Symbol.asyncIterator]();
  console.log(`? ${request}`);
  process.stdin.ref();
  const { value, done } = await answers.next();
  process.stdin.unref();
  if (done) throw new Error('the test has ended');
  return value;
}

// Runs in the page. The entries of a fake cluster have the wall time `WALL` of `tests/cli/fake.rs` plus their log time.
export function followFakeClock() {
  const { parse } = JSON;
  JSON.parse = (text) => {
    const parsed = parse(text);
    if (parsed?.now) parsed.now.wall_ms = Date.UTC(2026, 10, 23, 12) + parsed.now.log_ms;
    return parsed;
  };
  // On a busy machine an event may be late, and the page would say that it has lost its node.
  performance.now = () => 0;
}

// `tools` has the npm packages.
export async function launch(tools) {
  const require = createRequire(`${tools}/node_modules/`);
  const axe = readFileSync(require.resolve('axe-core/axe.min.js'), 'utf8');
  const browser = await require('playwright-core').chromium.launch({
    executablePath: '/usr/bin/chromium',
    args: ['--no-sandbox', '--disable-gpu', '--disable-quic', '--disable-background-networking', '--disable-component-update',
      '--no-proxy-server', '--host-resolver-rules=MAP *.example.test 127.0.0.1'],
  });

  async function audit(tab, place) {
    if (await tab.evaluate(() => !window.axe)) await tab.evaluate(axe);
    const { violations } = await tab.evaluate(() => window.axe.run());
    for (const { id, help, nodes } of violations) report(place, `${id}: ${help}: ${nodes.map((node) => node.html).join(' ')}`);
    const overflow = await tab.evaluate(() => document.documentElement.scrollWidth - innerWidth);
    if (overflow > 0) report(place, `the page is ${overflow} px too wide`);
  }
  return { browser, audit };
}
