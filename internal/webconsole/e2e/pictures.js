// Takes the pictures of the manual, for `make pictures`.
import { test } from 'node:test';
import { setTimeout } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { page, see, start } from './harness.js';

/** How long the overview's charts are given to fill. */
const chartMs = 60_000;

test('pictures', { timeout: 600_000 }, async () => {
  const { url } = await start('dev', '--demo', '--brokers', '3');
  const save = (name) => page.screenshot({ path: fileURLToPath(new URL(`../../../docs/images/console-${name}.png`, import.meta.url)) });
  await page.goto(url);
  await setTimeout(chartMs);
  await save('overview');
  await page.goto(`${url}/topics/shop-orders`);
  await page.locator('tbody tr').nth(5).waitFor();
  await save('records');
  await page.goto(`${url}/topics/shop-orders/partitions/0`);
  await see('Group nightly-export');
  await save('partition');
});
